// Package clitest lets the suites in internal/test run parts of the CLI in their own process,
// which Go's rule for internal packages would otherwise forbid. It is not a public API.
package clitest

import (
	"holdfast/cmd/holdfast/internal/httpapi"
	"holdfast/cmd/holdfast/internal/redisproxy"
)

type (
	// HTTPConfig configures the CLI's HTTP client and its tunnel to the native protocol.
	HTTPConfig = httpapi.Config
	// RedisConfig configures the Redis proxy.
	RedisConfig = redisproxy.Config
)

var (
	// NewRedisProxy returns a Redis proxy.
	NewRedisProxy = redisproxy.New
	// RedisKeyCommands lists the proxy's commands that take a key.
	RedisKeyCommands = redisproxy.KeyCommands
)
