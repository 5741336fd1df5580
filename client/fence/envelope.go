package fence

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const (
	envelopeMagic   = "holdfast-fence/1 "
	maxRecentWrites = 64 // how many write IDs an envelope keeps
)

// envelope is the first line of a body that UpdateEnvelope wrote.
type envelope struct {
	Token  uint64   `json:"token"`
	Seq    uint64   `json:"seq"`    // counts the writes
	Writes []string `json:"writes"` // random IDs of the latest writes, oldest first
}

var errAlreadyWritten = errors.New("an earlier attempt succeeded")

// UpdateEnvelope replaces an object with the result of change, or returns a *StaleError if a later holder has written it.
// After a concurrent write it calls change again. change gets nil for a missing object; its error ends the update.
// It works on any store with conditional writes, including S3, and puts one line before the payload:
//
//	holdfast-fence/1 {"token":16,"seq":2,"writes":["…","…"]}
//
// The line makes every body, and so every ETag, unique. It also identifies the last 64 writes, so a Put that was repeated
// after a lost response is recognized as a success; after more writes than that the result is [ErrUncertain].
//
// change sees and returns only the payload. An object without an envelope keeps the fence in its metadata, and is
// converted. Before that, make all readers use [Payload] or skip the line, and stop all other writers.
//
// Store a large object under a name that is never reused, and update a small one that points to it.
func UpdateEnvelope(ctx context.Context, s Store, name string, token uint64, change func(old []byte) ([]byte, error)) error {
	id := rand.Text()[:16]
	var sentSeq uint64
	err := compareAndSwap(ctx, s, name, token, func(o Object) ([]byte, error) {
		e, payload, err := openEnvelope(o.Body)
		switch highest := max(e.Token, o.Token); {
		case err != nil:
			return nil, fmt.Errorf("object %q: %w", name, err)
		case slices.Contains(e.Writes, id):
			return nil, errAlreadyWritten
		case sentSeq != 0 && e.Seq >= sentSeq+maxRecentWrites:
			return nil, fmt.Errorf("put object %q: %w", name, ErrUncertain)
		case token < highest:
			return nil, &StaleError{name, token, highest}
		}
		if payload, err = change(payload); err != nil {
			return nil, err
		}
		sentSeq = e.Seq + 1
		writes := append(e.Writes, id)
		header, err := json.Marshal(envelope{token, sentSeq, writes[max(0, len(writes)-maxRecentWrites):]})
		return slices.Concat([]byte(envelopeMagic), header, []byte("\n"), payload), err
	})
	if err == errAlreadyWritten {
		return nil
	}
	return err
}

// Payload returns an object's body without the line that [UpdateEnvelope] adds. Any other body is returned as it is.
func Payload(body []byte) ([]byte, error) {
	_, payload, err := openEnvelope(body)
	return payload, err
}

func openEnvelope(body []byte) (e envelope, payload []byte, err error) {
	rest, found := bytes.CutPrefix(body, []byte(envelopeMagic))
	if !found {
		return e, body, nil
	}
	header, payload, found := bytes.Cut(rest, []byte("\n"))
	if !found || json.Unmarshal(header, &e) != nil || e.Token == 0 {
		return e, nil, errors.New("damaged fence envelope")
	}
	return e, payload, nil
}
