package app;

import holdfast.Holdfast;

public final class Main {
    public static void main(String[] args) throws InterruptedException {
        try (Holdfast holdfast = Holdfast.builder().addresses(args[0]).build()) {
            holdfast.withLock("key", grant -> System.out.println("held: " + grant.isHeld()));
        }
    }
}
