package web

import (
	"net/http"
	"strings"

	"holdfast/internal/web/reply"
)

// The name that the active node advertises may lead a client to another installation, which would
// grant a key that is held in this one. So a redirect's query begins with the cluster ID.
const clusterIDField = "cluster_id="

// redirectURI returns r's path and query, for the active node of the cluster with that ID.
func redirectURI(r *http.Request, clusterID string) string {
	u := *r.URL
	if clusterID != "" {
		u.RawQuery = strings.TrimSuffix(clusterIDField+clusterID+"&"+u.RawQuery, "&")
	}
	return u.RequestURI()
}

// checkClusterID is middleware that refuses a request that was redirected to another cluster, and
// otherwise removes the ID from the query. The client may retry, because a cluster's ID can change.
func (s *Server) checkClusterID(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before, query, redirected := strings.Cut("&"+r.URL.RawQuery, "&"+clusterIDField); redirected {
			id, after, _ := strings.Cut(query, "&")
			if id != s.node.NodeList().Cluster {
				reply.Send(w, r, reply.Fail(reply.NoActive, otherClusterMessage))
				return
			}
			r.URL.RawQuery = strings.Trim(before+"&"+after, "&")
		}
		next.ServeHTTP(w, r)
	})
}

const otherClusterMessage = "this node is not in the cluster that redirected the request: " +
	"set HOLDFAST_ADVERTISE_HTTP on that cluster's nodes to addresses that lead to them from the client"
