package belief

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

type fields = map[string]any

// response is the body of an HTTP or WebSocket response.
type response struct {
	Status, Ticket string
	Token          uint64
	Lease          float64
	until          time.Time // the lease, counted from the request
}

// webProgram follows the manuals of the HTTP API and the WebSocket.
type webProgram struct {
	*world
	id   int
	d    *dice
	http *http.Client
}

func (w *world) runWebClient(id int, d *dice) {
	p := webProgram{w, id, d, &http.Client{Transport: &http.Transport{DialContext: w.dialer(id), DisableKeepAlives: true}}}
	for sleep(w.ctx, d.upTo(300*ms)) {
		key := pick(d, keys...)
		shared := key == "rw" && d.chance(50)
		if grant := p.acquire(key, shared); grant.Status == "granted" && time.Until(grant.until) > 0 {
			p.hold(key, shared, grant)
		}
	}
}

// ask sends one request to any node, and often gives up before the response.
func (p webProgram) ask(op string, f fields) (r response) {
	ctx, cancel := context.WithTimeout(p.ctx, p.d.upTo(pick(p.d, 40*ms, 3*sec, 3*sec)))
	defer cancel()
	sent, base := time.Now(), "http://"+pick(p.d, names[:p.nodes]...)+":80/v1/"
	if op == "cancel" || f["poll"] != nil || p.d.chance(50) {
		if res, err := p.http.Do(must(http.NewRequestWithContext(ctx, "POST", base+op, bytes.NewReader(must(json.Marshal(f)))))); err == nil {
			_ = json.NewDecoder(res.Body).Decode(&r)
			res.Body.Close()
		}
	} else if c, _, err := websocket.Dial(ctx, base+"ws", &websocket.DialOptions{HTTPClient: p.http, Subprotocols: []string{"holdfast.v1"}}); err == nil {
		f["op"], f["id"] = op, 1
		for err = wsjson.Write(ctx, c, f); err == nil && r.Status == ""; {
			err = wsjson.Read(ctx, c, &r)
		}
		c.CloseNow()
	}
	p.log("c%d %s %v: %+v", p.id, op, f, r)
	r.until = sent.Add(time.Duration(r.Lease*1000) * ms)
	return r
}

func (p webProgram) acquire(key string, shared bool) (r response) {
	lease, ticket := drawLease(p.d), pick(p.d, "", fmt.Sprintf("%032x", 1+p.d.n(1<<62)))
	for tries := 0; tries < 6 && r.Status != "granted" && sleep(p.ctx, p.d.upTo(400*ms)); tries++ {
		f := fields{"key": key, "lease": lease.Seconds(), "shared": shared, "slots": slotsOf(key), "ticket": ticket}
		if p.d.chance(33) {
			f["poll"] = 0.5
		}
		if r = p.ask("acquire", f); r.Status == "queued" {
			ticket = r.Ticket
		}
		if r.Status != "granted" && ticket != "" && p.d.chance(25) {
			p.ask("cancel", fields{"key": key, "ticket": ticket})
		}
	}
	return r
}

func (p webProgram) hold(key string, shared bool, grant response) {
	end := p.believe(Hold{Holder: fmt.Sprint("c", p.id), Key: key, Token: grant.Token, Shared: shared})
	until, expiry := grant.until, time.AfterFunc(time.Until(grant.until), end)
	for range p.d.n(3) {
		r := p.ask("extend", fields{"key": key, "token": grant.Token, "lease": drawLease(p.d).Seconds(), "at_least": true})
		p.locked(func() { p.grant(grant.Token).touched = p.now() })
		if r.Status == "extended" && r.until.After(until) && expiry.Stop() {
			until = r.until
			expiry.Reset(time.Until(until))
		}
	}
	sleep(p.ctx, min(time.Until(until), p.d.upTo(pick(p.d, 100*ms, sec, 14*sec))))
	if expiry.Stop() {
		end()
	}
	for range 3 {
		if p.ask("release", fields{"key": key, "token": grant.Token}).Status == "released" {
			p.released(grant.Token)
			return
		}
	}
}
