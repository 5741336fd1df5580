package belief

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

type jsonFields = map[string]any

// response is the body of an HTTP or WebSocket response.
type response struct {
	Status, Ticket string
	Code           string // of an error
	Token          uint64
	Lease          float64
	Numbers        []int     `json:"slot_numbers"`
	until          time.Time // end of the lease, counted from the request
}

// webProgram is a client that uses the HTTP and WebSocket APIs as their manuals describe.
type webProgram struct {
	*world
	id   int
	rand *lockedRand
	http *http.Client
}

func (w *world) newWebProgram(host int, d *lockedRand) webProgram {
	return webProgram{w, host, d, &http.Client{Transport: &http.Transport{DialContext: w.dialer(host), DisableKeepAlives: true}}}
}

func (w *world) runWebClient(id int, d *lockedRand) {
	p := w.newWebProgram(id, d)
	for sleep(w.ctx, d.durationUpTo(300*ms)) {
		h, began := Hold{Holder: fmt.Sprint("c", id), Ticket: fmt.Sprint(d.intN(1 << 62))}, w.now()
		h.Key, h.Shared, h.Slots, h.Weight = w.randomKey(d)
		if grant := p.acquire(h); grant.Status == "granted" && time.Until(grant.until) > 0 {
			p.holdAndRelease(h, grant, began)
		}
	}
}

// sendRequest sends one request to a random node, and often gives up before the response.
func (p webProgram) sendRequest(op string, f jsonFields) (r response) {
	ctx, cancel := context.WithTimeout(p.ctx, p.rand.durationUpTo(pick(p.rand, 40*ms, 3*sec, 3*sec)))
	defer cancel()
	sent, route := time.Now(), pick(p.rand, p.enabled("via-http", "via-websocket")...)
	if op == "cancel" || f["poll"] != nil {
		route = "via-http"
	}
	p.withLock(func() { p.countRequestLocked(p.id) })
	body, _ := p.exchange(ctx, route, int(p.rand.intN(int64(p.nodes))), op, f)
	_ = json.Unmarshal(body, &r)
	p.log("c%d %s %v: %+v", p.id, op, f, r)
	r.until = sent.Add(time.Duration(r.Lease*1000) * ms)
	return r
}

// exchange sends a request on a new connection to a node, and returns the response.
func (p webProgram) exchange(ctx context.Context, route string, rank int, op string, f jsonFields) ([]byte, error) {
	base, header := p.baseURL(rank)+"/v1/", http.Header{}
	if token := authTokens[p.setup["auth"]]; token != "" {
		header.Set("X-Holdfast-Auth", token)
	}
	if route == "via-http" {
		req := must(http.NewRequestWithContext(ctx, "POST", base+op, bytes.NewReader(must(json.Marshal(f)))))
		if op == "holders" {
			req = must(http.NewRequestWithContext(ctx, "GET", base+"holders?key="+url.QueryEscape(f["key"].(string)), nil))
		}
		req.Header = header
		res, err := p.http.Do(req)
		if err != nil {
			return nil, err
		}
		defer res.Body.Close()
		return io.ReadAll(res.Body)
	}
	c, _, err := websocket.Dial(ctx, base+"ws", &websocket.DialOptions{HTTPClient: p.http, HTTPHeader: header, Subprotocols: []string{"holdfast.v1"}})
	if err != nil {
		return nil, err
	}
	defer c.CloseNow()
	c.SetReadLimit(1 << 20)
	f["op"], f["id"] = op, 1
	var body []byte
	for err = wsjson.Write(ctx, c, f); err == nil && !bytes.Contains(body, []byte(`"status"`)); {
		_, body, err = c.Read(ctx)
	}
	return body, err
}

func (p webProgram) acquire(h Hold) (r response) {
	lease, ticket := randomLease(p.rand), pick(p.rand, "", fmt.Sprintf("%032x", 1+p.rand.intN(1<<62)))
	for tries := 0; tries < 6 && r.Status != "granted" && sleep(p.ctx, p.rand.durationUpTo(400*ms)); tries++ {
		f := jsonFields{"key": h.Key, "lease": lease.Seconds(), "shared": h.Shared, "slots": h.Slots, "weight": h.Weight, "ticket": ticket}
		if h.Slots > 1 && p.on("resizing") {
			f["resize"] = true
		}
		if p.rand.chance(33) {
			f["poll"] = 0.5
		}
		if r = p.sendRequest("acquire", f); r.Status == "queued" {
			ticket = r.Ticket
		}
		if r.Status != "granted" && ticket != "" && p.rand.chance(25) {
			p.sendRequest("cancel", jsonFields{"key": h.Key, "ticket": ticket})
		}
	}
	return r
}

func (p webProgram) holdAndRelease(h Hold, grant response, acquiredAt time.Duration) {
	h.Token, h.Numbers = grant.Token, grant.Numbers
	key, end := h.Key, p.beginHold(h, acquiredAt, false)
	until, expiry := grant.until, time.AfterFunc(time.Until(grant.until), end)
	for range p.rand.intN(3) {
		began := p.now()
		r := p.sendRequest("extend", jsonFields{"key": key, "token": grant.Token, "lease": randomLease(p.rand).Seconds()})
		p.recordExtension(grant.Token, began)
		if r.Status == "extended" && r.until.After(until) && expiry.Stop() {
			until = r.until
			expiry.Reset(time.Until(until))
		}
	}
	sleep(p.ctx, min(time.Until(until), p.rand.durationUpTo(pick(p.rand, 100*ms, sec, 14*sec))))
	if expiry.Stop() {
		end()
	}
	for range 3 {
		began := p.now()
		if p.sendRequest("release", jsonFields{"key": key, "token": grant.Token}).Status == "released" {
			p.recordRelease(grant.Token, began)
			return
		}
	}
}
