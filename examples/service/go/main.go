// The billing service of docs/guides/service.md, in Go.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"holdfast/client"
)

var (
	ledgerURL = cmp.Or(os.Getenv("LEDGER_URL"), "http://127.0.0.1:8090")
	validID   = regexp.MustCompile(`^[\w-]{1,64}$`)
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	stopping, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	locks, err := client.NewFromEnv(client.WithLogger(slog.Default()))
	if err != nil {
		return err
	}
	defer locks.Close()

	listener, err := net.Listen("tcp", "127.0.0.1:"+cmp.Or(os.Getenv("PORT"), "8080"))
	if err != nil {
		return err
	}
	log.Print("listening on ", listener.Addr())
	http.Handle("POST /bill/{customer}", billing{locks, writeInvoice, 10 * time.Second})
	server := http.Server{ReadHeaderTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-stopping.Done():
		log.Print("stopping")
		return server.Shutdown(context.Background()) // waits for the requests, which release their locks
	}
}

func (b billing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	customer := r.PathValue("customer")
	if !validID.MatchString(customer) {
		http.NotFound(w, r)
		return
	}
	requestID := cmp.Or(r.Header.Get("X-Request-ID"), rand.Text())
	// If the caller hangs up, the ledger goes on writing, so the lock must stay held.
	w.WriteHeader(b.bill(context.WithoutCancel(r.Context()), customer, requestID))
}

func writeInvoice(ctx context.Context, customer string, token uint64) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, ledgerURL+"/invoices/"+customer, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Fencing-Token", strconv.FormatUint(token, 10))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the ledger responded with %s", response.Status)
	}
	return nil
}
