package shop;

import holdfast.spring.boot.HoldfastLock;

class OrderService implements Runnable {
    @HoldfastLock(key = "orders/#{#id}")
    public void ship(long id, Runnable work) {
        work.run();
    }

    /** With an interface, only Boot's kind of proxy can be injected by its class. */
    @Override
    public void run() {}
}
