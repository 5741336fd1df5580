package web

import (
	"bytes"
	"cmp"
	_ "embed"
	"html/template"
	"net/http"
	"strings"

	"holdfast/internal/web/reply"

	"github.com/go-chi/chi/v5"
)

// OpenAPI is the OpenAPI 3.1 JSON document served at /v1/openapi.json. Callers must not modify it.
//
//go:embed openapi.json
var OpenAPI []byte

func (s *Server) serveOpenAPI(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-cache")
	server := `{"url": "` + cmp.Or(s.cfg.BasePath, "/") + `"}`
	reply.Write(w, http.StatusOK, "application/json", bytes.Replace(OpenAPI, []byte(`{"url": "/"}`), []byte(server), 1))
}

var problemTemplate = template.Must(template.New("problem").Parse(`<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>{{.Code}} · Holdfast</title></head>
<body>
<h1>{{.Title}}</h1>
<p><code>{{.Code}}</code>, HTTP status {{.Status}}</p>
<h2>What it means</h2>
<p>{{.Meaning}}</p>
<h2>What to do</h2>
<p>{{.Advice}}</p>
</body>
</html>
`))

// serveProblemPage serves the explanation that the type URL of a problem response links to.
func (s *Server) serveProblemPage(w http.ResponseWriter, r *http.Request) {
	code := chi.URLParam(r, "code")
	kind, ok := reply.Kinds[code]
	if !ok {
		reply.Send(w, r, reply.Fail(reply.NotFound, "unknown problem code"))
		return
	}
	var page strings.Builder
	contentType := "text/plain; charset=utf-8"
	if reply.WantsPlain(r) {
		page.WriteString(kind.Title + ": " + kind.Meaning + " " + kind.Advice + "\n")
	} else {
		contentType = "text/html; charset=utf-8"
		// Execute cannot fail: the template is fixed and a Builder accepts every write.
		problemTemplate.Execute(&page, struct {
			Code string
			reply.Kind
		}{code, kind})
	}
	w.Header().Set("Cache-Control", "no-cache")
	reply.Write(w, http.StatusOK, contentType, []byte(page.String()))
}
