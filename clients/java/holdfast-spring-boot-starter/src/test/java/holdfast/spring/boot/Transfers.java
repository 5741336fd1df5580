package holdfast.spring.boot;

import holdfast.Grants;
import holdfast.Holdfast;
import holdfast.LockOptions;
import java.time.Duration;
import java.util.List;
import org.springframework.stereotype.Service;

@Service
class Transfers {
    private final Holdfast holdfast;
    private final Accounts accounts;

    Transfers(Holdfast holdfast, Accounts accounts) {
        this.holdfast = holdfast;
        this.accounts = accounts;
    }

    public void transfer(long from, long to, int amount) throws InterruptedException {
        LockOptions options = LockOptions.defaults().maxWait(Duration.ofSeconds(5)).maxHold(Duration.ofMinutes(1));
        try (Grants grants = holdfast.acquireAll(List.of("accounts/" + from, "accounts/" + to), options)) {
            accounts.move(from, to, amount); // another bean's @Transactional method, so it commits before the release
        }
    }
}
