// Ledger stands in for the resource that the billing services protect. An invoice takes it two
// seconds, and it refuses a fencing token that is lower than one it has seen for that customer.
package main

import (
	"cmp"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"holdfast/client/fence"
)

var guard fence.Guard

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:"+cmp.Or(os.Getenv("PORT"), "8090"))
	if err != nil {
		log.Fatal(err)
	}
	log.Print("listening on ", listener.Addr())
	http.HandleFunc("POST /invoices/{customer}", writeInvoice)
	server := http.Server{ReadTimeout: 5 * time.Second}
	log.Fatal(server.Serve(listener))
}

func writeInvoice(w http.ResponseWriter, r *http.Request) {
	token, err := strconv.ParseUint(r.Header.Get("Fencing-Token"), 10, 64)
	if err != nil {
		http.Error(w, "the header Fencing-Token must be a number", http.StatusBadRequest)
		return
	}
	customer := r.PathValue("customer")
	err = guard.Do(r.Context(), customer, token, func() error {
		log.Printf("writing an invoice for %q", customer)
		time.Sleep(2 * time.Second)
		return nil
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusPreconditionFailed)
	}
}
