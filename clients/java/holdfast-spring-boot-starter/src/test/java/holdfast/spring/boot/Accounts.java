package holdfast.spring.boot;

import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

/** The accounts of {@link Transfers}, in the table of TransactionTest. Without a lock, it loses updates. */
class Accounts {
    private final JdbcTemplate db;

    Accounts(JdbcTemplate db) {
        this.db = db;
    }

    @Transactional
    public void move(long from, long to, int amount) {
        add(from, -amount);
        add(to, amount);
    }

    private void add(long id, int amount) {
        int balance = db.queryForObject("SELECT items FROM orders WHERE id = ?", Integer.class, id);
        db.update("UPDATE orders SET items = ? WHERE id = ?", balance + amount, id);
    }
}
