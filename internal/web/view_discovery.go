package web

import (
	"net/http"

	"holdfast/internal/auth"
	"holdfast/internal/web/reply"
)

// discoveryBody lets a client that knows only the HTTP port find the native one,
// and check that both belong to the same cluster, or that a redirect stays within it.
type discoveryBody struct {
	Node       string   `json:"node"`
	Instances  []string `json:"instances"`
	ClusterID  string   `json:"cluster_id"`
	Native     string   `json:"native"`
	HTTP       []string `json:"http,omitempty"`
	NativePort int      `json:"native_port"`
	HTTPPort   int      `json:"http_port"`
	TLS        bool     `json:"tls"`
	MayRead    bool     `json:"may_read"`
}

// discoveryView serves /v1/discovery. It requires no scope, because clients with only the lock
// scope use it too.
func (s *Server) discoveryView(r *http.Request, _ struct{}) *reply.Response {
	st := s.node.Status()
	body := discoveryBody{
		Node: st.Name, Instances: s.node.Instances(), ClusterID: s.node.NodeList().Cluster,
		Native: st.Native, HTTP: st.HTTP, NativePort: s.cfg.NativePort, HTTPPort: s.cfg.HTTPPort, TLS: s.cfg.TLS != nil, MayRead: callerOf(r).Has(auth.Read),
	}
	return reply.OK(body, st.Name)
}
