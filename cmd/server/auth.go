package main

import (
	"holdfast/cmd/server/internal/config"
	"holdfast/internal/auth"
)

// openAuth makes the judge of both ports, where tokens are asked for.
func (d *daemon) openAuth() error {
	if !d.cfg.AuthEnabled() {
		return nil
	}
	tokens, err := d.cfg.Tokens()
	if err == nil {
		d.auth = auth.NewGuard(tokens)
	}
	return err
}

// reloadAuth takes other tokens over. The connections of revoked ones end.
func (d *daemon) reloadAuth(fresh *config.Settings) (changed bool) {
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
		d.native.RevokeCallers()
		d.web.RevokeCallers()
	}
	if revoked > 0 {
		d.log.Info("tokens revoked", "event", "auth", "tokens", revoked)
	}
	return changed
}
