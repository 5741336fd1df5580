package example;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import holdfast.Holdfast;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** The billing service of docs/guides/service.md, in Java. */
public final class Main {
    private static final String LEDGER_URL = System.getenv().getOrDefault("LEDGER_URL", "http://127.0.0.1:8090");
    private static final String ROUTE = "/bill/";
    private static final String VALID_ID = "[\\w-]{1,64}";
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    private Main() {}

    public static void main(String[] args) throws IOException {
        Holdfast locks = Holdfast.builder().build();
        Billing billing = new Billing(locks, Main::writeInvoice, Duration.ofSeconds(10));
        int port = Integer.parseInt(System.getenv().getOrDefault("PORT", "8080"));
        ExecutorService requests = Executors.newCachedThreadPool();
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        server.setExecutor(requests);
        server.createContext(ROUTE, exchange -> handle(billing, exchange));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> stop(requests, locks)));
        server.start();
        System.out.println("listening on 127.0.0.1:" + server.getAddress().getPort());
    }

    /** Refuses new requests and waits for the others, which release their locks. */
    private static void stop(ExecutorService requests, Holdfast locks) {
        System.out.println("stopping");
        requests.shutdown();
        try (locks) {
            requests.awaitTermination(1, TimeUnit.MINUTES);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private static void handle(Billing billing, HttpExchange exchange) throws IOException {
        try (exchange) {
            String customer = exchange.getRequestURI().getPath().substring(ROUTE.length());
            String header = exchange.getRequestHeaders().getFirst("X-Request-ID");
            String requestId = header == null || header.isEmpty() ? UUID.randomUUID().toString() : header;
            boolean found = exchange.getRequestMethod().equals("POST") && customer.matches(VALID_ID);
            exchange.sendResponseHeaders(found ? billing.bill(customer, requestId) : 404, -1);
        }
    }

    private static void writeInvoice(String customer, long token) throws IOException, InterruptedException {
        HttpRequest request = HttpRequest.newBuilder(URI.create(LEDGER_URL + "/invoices/" + customer))
            .header("Fencing-Token", Long.toString(token))
            .timeout(Duration.ofSeconds(15))
            .POST(HttpRequest.BodyPublishers.noBody())
            .build();
        int status = HTTP.send(request, HttpResponse.BodyHandlers.discarding()).statusCode();
        if (status != 200) {
            throw new IOException("the ledger responded with " + status);
        }
    }
}
