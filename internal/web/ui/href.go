package ui

import (
	"context"
	"net/http"

	"github.com/a-h/templ"

	"holdfast/internal/web/basepath"
)

// href adds the base path to an address. Every href, src and action of a template uses it.
func href(ctx context.Context, address string) templ.SafeURL {
	return templ.SafeURL(basepath.Add(ctx, address))
}

// redirect sends the browser to another page of this node.
func redirect(w http.ResponseWriter, r *http.Request, path string) {
	http.Redirect(w, r, basepath.Add(r.Context(), path), http.StatusSeeOther)
}
