package daemon

import (
	"holdfast/internal/auth"
	"holdfast/internal/config"
)

// openAuth creates the auth token checker that both ports share, if authentication is enabled.
func (d *Daemon) openAuth() error {
	if !d.cfg.AuthEnabled() {
		return nil
	}
	tokens, err := d.cfg.Tokens()
	if err == nil {
		d.auth = auth.NewGuard(tokens)
	}
	return err
}

// reloadAuth replaces the auth tokens, and closes the connections that use a revoked one.
func (d *Daemon) reloadAuth(fresh *config.Settings) (changed bool) {
	if d.auth == nil || !fresh.AuthEnabled() {
		return false
	}
	tokens, err := fresh.Tokens()
	if err != nil {
		d.log.Error("tokens not reloaded: keeping the previous ones", "event", "reload", "setting", "HOLDFAST_TOKENS_FILE", "err", err)
		return false
	}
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
