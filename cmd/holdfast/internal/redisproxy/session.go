package redisproxy

import (
	"crypto/sha256"
	"crypto/subtle"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/redisproxy/resp"
)

const (
	maxDatabase = 65535

	// redisVersion is the version whose replies the proxy gives.
	redisVersion = "7.0.0"

	// infoReply has the fields that clients check when they connect.
	infoReply = "# Server\r\nredis_version:" + redisVersion + "\r\nserver_name:holdfast-redis-proxy\r\nredis_mode:standalone\r\narch_bits:64\r\n\r\n" +
		"# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n# Cluster\r\ncluster_enabled:0\r\n"
)

// sessionCommand runs a command that uses no key. name is args[0] in lower case.
func (c *conn) sessionCommand(name string, args []string) any {
	switch n := len(args) - 1; {
	case name == "ping" && n == 0:
		return resp.Status("PONG")
	case (name == "ping" || name == "echo") && n == 1:
		return args[1]
	case name == "auth" && n == 1 && c.proxy.cfg.Password == "":
		return resp.Errorf("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	case name == "auth" && n == 1:
		return c.authenticate("default", args[1])
	case name == "auth" && n == 2:
		return c.authenticate(args[1], args[2])
	case name == "hello":
		return c.hello(args[1:])
	case name == "select" && n == 1:
		return c.selectDatabase(args[1])
	case name == "client" && n > 0:
		return c.client(strings.ToLower(args[1]), args[2:])
	case name == "script" && n > 0:
		return c.proxy.scripts.command(strings.ToLower(args[1]), args[2:])
	case name == "info":
		return infoReply
	case name == "quit":
		c.closing = true
		return resp.OK
	case name == "ping", name == "echo", name == "auth", name == "select", name == "client", name == "script":
		return arityError(name)
	case name == "multi":
		c.inMulti = true
		return resp.OK
	case name == "exec", name == "discard":
		return resp.Errorf("ERR %s without MULTI", strings.ToUpper(name))
	}
	return unknownCommand(args[0])
}

// multiCommand answers a command after MULTI, as Redis does if it cannot queue one. Refusing MULTI itself
// would not do: a library would then send the commands one by one, on a new connection if need be, or never
// send the EXEC or DISCARD that ends the refusals. Nor would errors inside the reply to EXEC, which
// node-redis returns as results.
func (c *conn) multiCommand(name string) any {
	switch name {
	case "discard":
		c.inMulti = false
		return resp.OK
	case "exec":
		c.inMulti = false
		return resp.Errorf("EXECABORT Transaction discarded because of previous errors.")
	}
	return resp.Unsupported("no command can run in a transaction (MULTI)")
}

func (c *conn) authenticate(user, password string) any {
	got, want := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(c.proxy.cfg.Password))
	if user != "default" || (c.proxy.cfg.Password != "" && subtle.ConstantTimeCompare(got[:], want[:]) != 1) {
		return resp.Refusal("WRONGPASS invalid username-password pair or user is disabled.")
	}
	c.authDeadline = time.Time{}
	return resp.OK
}

// hello runs HELLO [protocol [AUTH user password] [SETNAME name]].
func (c *conn) hello(args []string) any {
	protocol, name := c.protocol, c.name
	if len(args) > 0 {
		var ok bool
		if protocol, ok = resp.ParseInt(args[0]); !ok {
			return resp.Errorf("ERR Protocol version is not an integer or out of range")
		} else if protocol != 2 && protocol != 3 {
			return resp.Errorf("NOPROTO unsupported protocol version")
		}
		args = args[1:]
	}
	for len(args) > 0 {
		switch option := strings.ToLower(args[0]); {
		case option == "auth" && len(args) >= 3:
			if reply := c.authenticate(args[1], args[2]); reply != resp.OK {
				return reply
			}
			args = args[3:]
		case option == "setname" && len(args) >= 2:
			name, args = args[1], args[2:]
		default:
			return resp.Errorf("ERR Syntax error in HELLO option '%.64s'", args[0])
		}
	}
	if !c.authDeadline.IsZero() {
		return resp.Refusal("NOAUTH HELLO must be called with the client already authenticated, or with the AUTH option")
	}
	c.protocol, c.name = protocol, name
	return resp.Map{"server", "redis", "version", redisVersion, "proto", protocol, "id", c.id, "mode", "standalone", "role", "master", "modules", []any{}}
}

func (c *conn) selectDatabase(index string) any {
	db, ok := resp.ParseInt(index)
	if !ok {
		return errNotInteger
	} else if db < 0 || db > maxDatabase {
		return resp.Errorf("ERR DB index is out of range")
	}
	c.db = db
	return resp.OK
}

func (c *conn) client(subcommand string, args []string) any {
	switch n := len(args); {
	case subcommand == "id" && n == 0:
		return c.id
	case subcommand == "getname" && n == 0 && c.name == "":
		return nil
	case subcommand == "getname" && n == 0:
		return c.name
	case subcommand == "setname" && n == 1:
		c.name = args[0]
		return resp.OK
	case subcommand == "setinfo" && n == 2:
		return resp.OK
	case subcommand == "maint_notifications": // current drivers try it on every connection, so it is not worth a log line
		return resp.Error{Text: unknownSubcommand(subcommand).Text}
	}
	return unknownSubcommand(subcommand)
}

func unknownCommand(name string) resp.Error { return resp.Unsupported("unknown command '%.64s'", name) }

func unknownSubcommand(name string) resp.Error {
	return resp.Unsupported("unknown subcommand or wrong number of arguments for '%.64s'", name)
}
