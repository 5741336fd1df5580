package holdfast.spring.boot;

import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

@Service
class OrderService {
    private final JdbcTemplate db;

    OrderService(JdbcTemplate db) {
        this.db = db;
    }

    @HoldfastLock(key = "orders/#{#id}", maxWait = "5s", maxHold = "1m")
    @Transactional(rollbackFor = Exception.class)
    public void addItem(long id) {
        int items = db.queryForObject("SELECT items FROM orders WHERE id = ?", Integer.class, id);
        db.update("UPDATE orders SET items = ? WHERE id = ?", items + 1, id);
    }
}
