package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"time"

	"holdfast/client"
)

// billing writes one invoice at a time for each customer.
type billing struct {
	locks        *client.Client
	writeInvoice func(ctx context.Context, customer string, token uint64) error
	wait         time.Duration
}

// bill returns the HTTP status of the response.
func (b billing) bill(ctx context.Context, customer, requestID string) int {
	started, written := false, false
	err := b.locks.Do(ctx, "customers/"+customer, func(ctx context.Context, lock *client.Lock) error {
		started = true
		err := b.writeInvoice(ctx, customer, lock.Token()) // ctx ends if the lock is lost
		written = err == nil
		return err
	}, client.WithLease(15*time.Second), client.WithAutoExtend(), client.WithMaxHold(time.Minute),
		client.WithWait(b.wait), client.WithLockOwner(requestID))
	if err != nil {
		log.Printf("request %s: %v", requestID, err)
	}
	switch {
	case written && !errors.Is(err, client.ErrNotHeld): // even if the release has failed
		return http.StatusOK
	case !started && errors.Is(err, client.ErrNoActive):
		return http.StatusServiceUnavailable
	case !started && errors.Is(err, client.ErrNotAcquired):
		return http.StatusConflict
	default:
		return http.StatusInternalServerError
	}
}
