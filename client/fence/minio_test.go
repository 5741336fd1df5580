package fence_test

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/client/fence"
	"holdfast/internal/test/harness"
)

// The fencing guide's adapter and UpdateEnvelope keep their promises on a real S3 store.
func TestMinIO(t *testing.T) {
	newBucket := startMinIO(t)
	t.Run("unchanged payload", func(t *testing.T) { checkUnchangedPayload(t, newBucket) })
	t.Run("repeated put", func(t *testing.T) { checkRepeatedPut(t, newBucket) })
	t.Run("stale and concurrent holders", func(t *testing.T) {
		r := objectResource(t, newBucket(t), fence.UpdateEnvelope)
		checkStaleHolder(t, r)
		checkConcurrentHolders(t, r)
	})
	t.Run("race to create", func(t *testing.T) {
		for range 10 {
			s, stale := newBucket(t), make(chan error, 1)
			go func() { stale <- fence.UpdateEnvelope(t.Context(), s, "o", 8, appendText("a")) }()
			checkErr(t, fence.UpdateEnvelope(t.Context(), s, "o", 16, appendText("b")), nil)
			want := "ab"
			if errors.Is(<-stale, fence.ErrStale) {
				want = "b"
			}
			if got := readPayload(t, s); got != want {
				t.Errorf("payload %q, want %q", got, want)
			}
		}
	})
}

func startMinIO(t *testing.T) (newBucket func(*testing.T) fence.Store) {
	harness.FullTier(t)
	minio := harness.PinnedRuntime(t, "minio").Program(t, "minio")
	addr := harness.ReserveAddr(t)
	// MinIO closes the connection after a 412 without saying so, and net/http does not repeat a PUT.
	signer := s3Signer{user: "test", secret: rand.Text(), next: &http.Transport{DisableKeepAlives: true}}
	cmd := exec.Command(minio, "server", "--quiet", "--address", addr, t.TempDir())
	cmd.Env = []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + signer.user, "MINIO_ROOT_PASSWORD=" + signer.secret, "MINIO_BROWSER=off", "MINIO_UPDATE=off"}
	harness.Start(t, cmd)
	client := &http.Client{Transport: signer, Timeout: harness.Timeout}
	harness.AwaitOK(t, client, "http://"+addr+"/minio/health/cluster")
	return func(t *testing.T) fence.Store {
		s := httpStore{"http://" + addr + "/" + strings.ToLower(rand.Text()), client}
		response, err := s.do(t.Context(), http.MethodPut, "", nil, nil)
		checkErr(t, err, nil)
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Fatalf("create a bucket: %s", response.Status)
		}
		return s
	}
}

// s3Signer adds an AWS Signature Version 4 to requests that have no query.
type s3Signer struct {
	user, secret string
	next         *http.Transport
}

func (s s3Signer) RoundTrip(r *http.Request) (*http.Response, error) {
	const algorithm, payload = "AWS4-HMAC-SHA256", "UNSIGNED-PAYLOAD"
	now := time.Now().UTC().Format("20060102T150405Z")
	r = r.Clone(r.Context())
	r.Header.Set("Host", r.URL.Host)
	r.Header.Set("X-Amz-Date", now)
	r.Header.Set("X-Amz-Content-Sha256", payload)
	var names []string
	for name := range r.Header {
		names = append(names, strings.ToLower(name))
	}
	slices.Sort(names)
	canonical := r.Method + "\n" + r.URL.EscapedPath() + "\n\n"
	for _, name := range names {
		canonical += name + ":" + r.Header.Get(name) + "\n"
	}
	signed := strings.Join(names, ";")
	canonical += "\n" + signed + "\n" + payload
	scope := now[:8] + "/us-east-1/s3/aws4_request"
	text := fmt.Sprintf("%s\n%s\n%s\n%x", algorithm, now, scope, sha256.Sum256([]byte(canonical)))
	signature := []byte("AWS4" + s.secret)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, signature)
		mac.Write([]byte(part))
		signature = mac.Sum(nil)
	}
	r.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s/%s, SignedHeaders=%s, Signature=%x", algorithm, s.user, scope, signed, signature))
	return s.next.RoundTrip(r)
}
