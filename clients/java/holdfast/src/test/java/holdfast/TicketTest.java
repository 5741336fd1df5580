package holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.security.SecureRandom;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Where a ticket comes from. */
class TicketTest {
    /** Only a seed is read from the operating system at the time of the call. */
    @Test
    void eachTicketIsOneFreshSeed() {
        List<Integer> seeds = new ArrayList<>();
        SecureRandom random = new SecureRandom() {
            @Override
            public byte[] generateSeed(int length) {
                seeds.add(length);
                return Ticket.systemRandom().generateSeed(length);
            }
        };
        for (String key : List.of("a", "b")) {
            Ticket ticket = new Ticket(key, new Spec());
            ticket.acquire(0, random);
            ticket.acquire(0, random);
        }
        assertEquals(List.of(Ticket.BYTES, Ticket.BYTES), seeds);
    }
}
