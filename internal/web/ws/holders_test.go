package ws

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"

	"holdfast/internal/node"
	"holdfast/internal/web/webtest"
)

func TestFollowOverWebSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestServer(t, Config{})
		defer p.shutdown()
		ws, _ := webtest.DialSocket(t, p.dialPipe, nil)
		defer ws.CloseNow()
		expect := func(until, want string) {
			t.Helper()
			if messages, err := webtest.ReadUntil(ws, until); err != nil || !strings.Contains(messages[len(messages)-1], want) {
				t.Fatalf("want %s, got %q, %v", want, messages, err)
			}
		}
		webtest.Send(t, ws, `{"op":"holders","id":1,"key":"k"}`)
		expect("cursor", `{"id":1,"status":"holders","key":"k","mode":null,"slots":1,"slots_used":0,"holders":[],"holders_total":0,"cursor":"0000000000000001"}`)
		webtest.Send(t, ws, `{"op":"holders","id":2,"key":"k","after":"0000000000000001"}`)
		synctest.Wait()
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":3,"key":"k","slots":2,"owner":"ann","value":"here"}`)
		expect("cursor", `"holders":[{"owner":"ann","value":"here","slot":0,`)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":4,"key":"k","slots":3,"resize":true}`)
		expect(`"id":4`, `"slot":1,`)
		webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":5,"key":"k","slots":2,"try":true}`)
		expect(`"id":5`, `"holder":{"owner":"ann","value":"here"}`)

		for id := range node.MaxWaitsPerConnection + 1 {
			webtest.Send(t, ws, `{"op":"holders","id":%d,"key":"free","after":"0000000000000001"}`, 10+id)
		}
		expect("error", fmt.Sprintf(`{"id":%d,"status":"error","code":"limit"`, 10+node.MaxWaitsPerConnection))
		webtest.Send(t, ws, `{"op":"holders","id":6,"key":"free"}`)
		expect(`"id":6`, `"status":"holders"`)
	})
}

func TestAnswersMayExceedTheOutputLimit(t *testing.T) {
	withSocket(t, Config{OutputLimit: 2000}, func(t *testing.T, _ *testServer, ws *websocket.Conn, _ net.Conn) {
		for id := range 10 {
			webtest.Send(t, ws, `{"op":"acquire","lease":30,"id":%d,"key":"k","shared":true,"value":%q}`, id+1, strings.Repeat("v", 256))
			if _, err := webtest.ReadUntil(ws, "granted"); err != nil {
				t.Fatal(err)
			}
		}
		for id := range 5 {
			webtest.Send(t, ws, `{"op":"holders","id":%d,"key":"k"}`, id+20)
		}
		for range 5 {
			if _, err := webtest.ReadUntil(ws, `"holders_total":10`); err != nil {
				t.Fatal(err)
			}
		}
	})
}
