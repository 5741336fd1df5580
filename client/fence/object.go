package fence

import (
	"context"
	"errors"
	"fmt"
)

// Object is an object in a store, with its fencing token.
type Object struct {
	Body    []byte
	Token   uint64 // stored in the object's metadata; 0 if there is none
	Version string // the store's ETag or generation; "" if the object does not exist
}

// Store is an object store with conditional writes. Implement it around your library for S3 or Azure (If-Match with the
// ETag, If-None-Match: * for a new object) or Google Cloud Storage (ifGenerationMatch).
type Store interface {
	// Get returns an object, or the zero Object if there is none.
	Get(ctx context.Context, name string) (Object, error)

	// Put replaces the object if it is still at o.Version, and otherwise returns ErrChanged (HTTP 412 or 409). The store
	// itself must check and write atomically.
	Put(ctx context.Context, name string, o Object) error
}

// ErrChanged is returned by a Store's Put if the object's version has changed.
var ErrChanged = errors.New("the object has changed")

// ErrUncertain means that an update may have been written: a library that repeats a Put after a lost response gets
// ErrChanged because of its own first attempt. Read the object before trying again.
var ErrUncertain = errors.New("the update may already have been written")

// maxAttempts limits retries. Each one means that someone else wrote, which is rare under a lock.
const maxAttempts = 100

// compareAndSwap writes the body that next derives from the current object, and starts again after a conflict.
func compareAndSwap(ctx context.Context, s Store, name string, token uint64, next func(Object) ([]byte, error)) error {
	if token == 0 {
		return &StaleError{Resource: name}
	}
	for range maxAttempts {
		o, err := s.Get(ctx, name)
		if err != nil {
			return fmt.Errorf("get object %q: %w", name, err)
		}
		body, err := next(o)
		if err != nil {
			return err
		}
		err = s.Put(ctx, name, Object{body, token, o.Version})
		if err == nil {
			return nil
		}
		if !errors.Is(err, ErrChanged) {
			return fmt.Errorf("put object %q: %w", name, err)
		}
	}
	return fmt.Errorf("put object %q: %w %d times in a row: does somebody write it without the lock?", name, ErrChanged, maxAttempts)
}
