package fence_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"testing"

	_ "github.com/lib/pq"
	"go.uber.org/goleak"

	"holdfast/client/fence"
	"holdfast/internal/test/pgtest"
	"holdfast/internal/test/testseed"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// resource is a fenced resource that records the token of every write. write reads the list of
// tokens and writes it back with one more.
type resource struct {
	write   func(token uint64) error
	history func() []uint64
}

// newResources returns one resource for each fencing method.
func newResources(t *testing.T, db *sql.DB) map[string]resource {
	return map[string]resource{
		"Guard":          guardResource(t),
		"Transact":       transactResource(t, db),
		"Updated":        updatedResource(t, db),
		"UpdateEnvelope": objectResource(t, newFakeS3(t), fence.UpdateEnvelope),
	}
}

func guardResource(t *testing.T) resource {
	var guard fence.Guard
	var tokens []uint64
	return resource{
		write: func(token uint64) error {
			return guard.Do(t.Context(), "r", token, func() error {
				tokens = append(tokens, token)
				return nil
			})
		},
		history: func() []uint64 { return tokens },
	}
}

func transactResource(t *testing.T, db *sql.DB) resource {
	mustExec(t, db, fence.CreateTable)
	mustExec(t, db, `CREATE TABLE notes (body text NOT NULL)`)
	mustExec(t, db, `INSERT INTO notes VALUES ('[]')`)
	return resource{
		write: func(token uint64) error {
			return fence.Transact(t.Context(), db, "notes", token, func(tx *sql.Tx) error {
				var body []byte
				if err := tx.QueryRow(`SELECT body FROM notes`).Scan(&body); err != nil {
					return err
				}
				body, err := appendToken(body, token)
				if err != nil {
					return err
				}
				_, err = tx.Exec(`UPDATE notes SET body = $1`, string(body))
				return err
			})
		},
		history: func() []uint64 { return queryTokens(t, db, `SELECT body FROM notes`) },
	}
}

func updatedResource(t *testing.T, db *sql.DB) resource {
	mustExec(t, db, `CREATE TABLE account (moves jsonb NOT NULL, fence bigint NOT NULL)`)
	mustExec(t, db, `INSERT INTO account VALUES ('[]', 0)`)
	return resource{
		write: func(token uint64) error {
			return fence.Updated(db.ExecContext(t.Context(),
				`UPDATE account SET moves = moves || to_jsonb($1::bigint), fence = $1 WHERE fence <= $1`, token))
		},
		history: func() []uint64 { return queryTokens(t, db, `SELECT moves FROM account`) },
	}
}

type updateFunc func(context.Context, fence.Store, string, uint64, func([]byte) ([]byte, error)) error

func objectResource(t *testing.T, store fence.Store, update updateFunc) resource {
	return resource{
		write: func(token uint64) error {
			return update(t.Context(), store, "o", token, func(old []byte) ([]byte, error) { return appendToken(old, token) })
		},
		history: func() []uint64 { return parseTokens(t, []byte(readPayload(t, store))) },
	}
}

func mustExec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	if _, err := db.Exec(statement); err != nil {
		t.Fatal(err)
	}
}

func queryTokens(t *testing.T, db *sql.DB, query string) []uint64 {
	t.Helper()
	var body []byte
	if err := db.QueryRow(query).Scan(&body); err != nil {
		t.Fatal(err)
	}
	return parseTokens(t, body)
}

func appendToken(list []byte, token uint64) ([]byte, error) {
	var tokens []uint64
	if err := json.Unmarshal(orDefault(list, "[]"), &tokens); err != nil {
		return nil, err
	}
	return json.Marshal(append(tokens, token))
}

func orDefault(b []byte, otherwise string) []byte {
	if len(b) == 0 {
		return []byte(otherwise)
	}
	return b
}

func parseTokens(t *testing.T, list []byte) (tokens []uint64) {
	t.Helper()
	if err := json.Unmarshal(list, &tokens); err != nil {
		t.Fatal(err)
	}
	return tokens
}

func TestFences(t *testing.T) {
	db, err := sql.Open("postgres", pgtest.Start(t))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for name, r := range newResources(t, db) {
		t.Run(name, func(t *testing.T) {
			checkStaleHolder(t, r)
			checkConcurrentHolders(t, r)
		})
	}
	t.Run("documented recipe", func(t *testing.T) { checkDocumentedRecipe(t, db) })
	t.Run("rollback", func(t *testing.T) { checkRollback(t, db) })
}

// checkStaleHolder checks that a write with a lower token is refused and changes nothing.
func checkStaleHolder(t *testing.T, r resource) {
	for _, w := range []struct {
		token uint64
		ok    bool
	}{{5, true}, {5, true}, {7, true}, {5, false}, {7, true}, {6, false}, {0, false}} {
		err := r.write(w.token)
		if w.ok && err != nil || !w.ok && !errors.Is(err, fence.ErrStale) {
			t.Errorf("token %d: %v", w.token, err)
		}
	}
	if got, want := r.history(), []uint64{5, 5, 7, 7}; !slices.Equal(got, want) {
		t.Errorf("written by %v, want %v", got, want)
	}
}

// checkConcurrentHolders checks that racing writes are accepted in token order, and that no
// accepted write is lost.
func checkConcurrentHolders(t *testing.T, r resource) {
	before := len(r.history())
	var mu sync.Mutex
	var accepted []uint64
	var writers sync.WaitGroup
	for _, i := range testseed.Rand(t).Perm(40) {
		token := uint64(10 + i/2) // two writers per token
		writers.Go(func() {
			err := r.write(token)
			switch {
			case err == nil:
				mu.Lock()
				accepted = append(accepted, token)
				mu.Unlock()
			case !errors.Is(err, fence.ErrStale):
				t.Errorf("token %d: %v", token, err)
			}
		})
	}
	writers.Wait()
	got := r.history()[before:]
	slices.Sort(accepted)
	if !slices.Equal(got, accepted) {
		t.Errorf("let in, in order: %v\nwritten: %v", accepted, got)
	}
}

// checkRollback checks that a failed transaction leaves the fence unchanged.
func checkRollback(t *testing.T, db *sql.DB) {
	broken := errors.New("broken")
	write := func(token uint64, err error) error {
		return fence.Transact(t.Context(), db, "rollback", token, func(*sql.Tx) error { return err })
	}
	if err := write(9, broken); err != broken {
		t.Errorf("got %v", err)
	}
	if err := write(8, nil); err != nil {
		t.Errorf("after a transaction that failed: %v", err)
	}
	err := write(7, nil)
	if want := `stale fencing token 7 of "rollback": a later holder was here with 8`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(broken)
	if err := fence.Transact(ctx, db, "rollback", 9, func(*sql.Tx) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("with a context that has ended: %v", err)
	}
}
