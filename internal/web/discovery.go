package web

import (
	"net/http"

	"holdfast/internal/auth"
	"holdfast/internal/web/reply"
)

// discoveryBody lets a client that knows only the HTTP port find the native one,
// and check that both belong to the same cluster.
type discoveryBody struct {
	Node       string   `json:"node"`
	Instances  []string `json:"instances"`
	Native     string   `json:"native"`
	NativePort int      `json:"native_port"`
	HTTPPort   int      `json:"http_port"`
	TLS        bool     `json:"tls"`
	MayRead    bool     `json:"may_read"`
}

// discovery needs no scope: clients that may only lock use it too.
func (s *Server) discovery(r *http.Request, _ struct{}) *reply.Response {
	st := s.node.Status()
	body := discoveryBody{
		Node: st.Name, Instances: s.node.Instances(), Native: st.Native, NativePort: s.cfg.NativePort, HTTPPort: s.cfg.HTTPPort,
		TLS: s.cfg.TLS != nil, MayRead: caller(r).Has(auth.Read),
	}
	return reply.OK(body, st.Name)
}
