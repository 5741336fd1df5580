package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"holdfast/client"
)

// goClientArg makes the test binary a program that uses the Go client. That needs a process, because
// Go reads the system's CAs only once.
const goClientArg = "go-client"

// runGoClient connects with the settings in a JSON argument, and prints why it cannot until it can.
func runGoClient(arg string) {
	var given settings
	must(0, json.Unmarshal([]byte(arg), &given))
	c := must(newGoClient(given))
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		err := c.Ready(ctx)
		cancel()
		if err == nil {
			fmt.Println("succeeded")
			return
		}
		fmt.Println(err)
	}
}

func newGoClient(given settings) (*client.Client, error) {
	var options []client.Option
	if given.OnlyConfigured {
		options = append(options, client.WithFollow(client.FollowConfigured))
	}
	if given.Source != fromEnvironment {
		options = append(options, client.WithAuthToken(given.Token))
	}
	if given.Source != fromOptions {
		return client.NewFromEnv(options...)
	}
	cfg := &tls.Config{ServerName: given.ServerName}
	if given.CA != "" {
		cfg.RootCAs = x509.NewCertPool()
		cfg.RootCAs.AppendCertsFromPEM(must(os.ReadFile(given.CA)))
	}
	if given.Cert != "" {
		cfg.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(given.Cert, given.Key))}
	}
	return client.New([]string{given.Addr}, append(options, client.WithTLS(cfg))...)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
