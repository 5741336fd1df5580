package daemon

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"holdfast/internal/auth"
	"holdfast/internal/config"
)

// tokenPollInterval is how often HOLDFAST_AUTO_RELOAD reads the token files, and so also how long they
// must stay unchanged.
const tokenPollInterval = 5 * time.Second

// tokenState is what SIGHUP and HOLDFAST_AUTO_RELOAD share.
type tokenState struct {
	mu       sync.Mutex       // guards the fields below, and serializes calls of Guard.Replace
	settings *config.Settings // names the token files, which SIGHUP can change
	inForce  []auth.Token
	lastRead []config.TokenFile // the result of the last poll
	handled  bool               // lastRead has been applied or reported
}

// openAuth creates the auth token checker that both ports share, if authentication is enabled.
func (d *Daemon) openAuth() error {
	if !d.cfg.AuthEnabled() {
		return nil
	}
	tokens, err := d.cfg.Tokens()
	if err == nil {
		d.auth, d.tokens.settings, d.tokens.inForce = auth.NewGuard(tokens), d.cfg, tokens
	}
	return err
}

// reloadAuth applies the auth tokens of a reloaded configuration.
func (d *Daemon) reloadAuth(fresh *config.Settings) (changed bool) {
	if d.auth == nil || !fresh.AuthEnabled() {
		return false
	}
	d.tokens.mu.Lock()
	defer d.tokens.mu.Unlock()
	tokens, err := fresh.Tokens()
	if err != nil {
		d.log.Error("tokens not reloaded: keeping the previous ones", "event", "reload", "setting", "HOLDFAST_TOKENS_FILE", "err", err)
		return false
	}
	d.tokens.settings, d.tokens.lastRead = fresh, nil
	return d.replaceTokensLocked(tokens)
}

// watchTokenFiles applies changes of the token files until ctx is done.
func (d *Daemon) watchTokenFiles(ctx context.Context) {
	for sleep(ctx, tokenPollInterval); ctx.Err() == nil; sleep(ctx, tokenPollInterval) {
		d.pollTokenFiles()
	}
}

// pollTokenFiles applies the token files once two polls in a row have read the same. It compares their
// contents, because Kubernetes swaps a symlink, which may leave times and sizes unchanged. A file with
// a problem keeps its previous tokens, and does not hold back the other file.
func (d *Daemon) pollTokenFiles() {
	s := &d.tokens
	s.mu.Lock()
	defer s.mu.Unlock()
	files := s.settings.ReadTokenFiles()
	if !reflect.DeepEqual(files, s.lastRead) {
		s.lastRead, s.handled = files, false
		return
	}
	if s.handled {
		return
	}
	s.handled = true
	var named, shared []auth.Token
	for _, token := range s.inForce {
		if token.Name == auth.SharedTokenName {
			shared = append(shared, token)
		} else {
			named = append(named, token)
		}
	}
	for _, file := range files {
		switch {
		case file.Problem != "":
			d.log.Error("tokens not reloaded: keeping the previous ones", "event", "reload", "err", file.Problem)
		case file.Shared:
			shared = file.Tokens
		default:
			named = file.Tokens
		}
	}
	if d.replaceTokensLocked(slices.Concat(named, shared)) {
		d.log.Info("tokens reloaded", "event", "reload", "tokens", len(s.inForce))
	}
}

// replaceTokensLocked replaces the auth tokens, and closes the connections that use a revoked one.
func (d *Daemon) replaceTokensLocked(tokens []auth.Token) (changed bool) {
	d.tokens.inForce = tokens
	changed, revoked := d.auth.Replace(tokens)
	if changed {
		d.nativeServer.RevokeCallers()
		d.webServer.RevokeCallers()
	}
	if revoked > 0 {
		d.log.Info("tokens revoked", "event", "auth", "tokens", revoked)
	}
	return changed
}
