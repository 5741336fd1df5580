package client

import (
	"reflect"
	"testing"
)

// A leftover userTicket, for example, would keep a later release from being replayed.
func TestReusedCallHasNothingOfItsLastRequest(t *testing.T) {
	var pool callPool
	cl := &call{
		handler: ignoreResult{}, pingEvery: 1, deadline: 1, res: result{resource: "earlier"}, userTicket: true, cancelAfterSend: true, keyState: new(KeyState),
	}
	pool.put(cl)
	if !reflect.DeepEqual(cl, new(call)) {
		t.Errorf("%+v", cl)
	}
}
