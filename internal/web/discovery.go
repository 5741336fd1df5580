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
	Nodes      []string `json:"nodes"`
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
		Node: st.Name, Nodes: []string{}, Native: st.Native, NativePort: s.cfg.NativePort, HTTPPort: s.cfg.HTTPPort,
		TLS: s.cfg.TLS != nil, MayRead: caller(r).Has(auth.Read),
	}
	for _, m := range s.members() {
		body.Nodes = append(body.Nodes, m.Name)
	}
	return reply.OK(body, st.Name)
}
