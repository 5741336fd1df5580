package shop;

import holdfast.spring.boot.HoldfastLock;

class OrderService {
    @HoldfastLock(key = "orders/#{#id}")
    public void ship(long id, Runnable work) {
        work.run();
    }

    @HoldfastLock(key = "orders/#{#id}")
    public void cancel(long id) {}
}
