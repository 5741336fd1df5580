package wire

import (
	"encoding/hex"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// conversationLine matches one frame of the example conversation: the sender, the description, and
// the hex bytes on the next line.
var conversationLine = regexp.MustCompile(`(?m)^//\s*([CS]): (.+)\n//\s*([0-9a-f ]+)$`)

// In the example conversation of doc.go, each description matches its bytes, and every reply answers
// a request.
func TestConversation(t *testing.T) {
	text, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	lines := conversationLine.FindAllStringSubmatch(string(text), -1)
	if len(lines) < 20 {
		t.Fatalf("%d frames found", len(lines))
	}
	pending := map[string]bool{}
	for _, line := range lines {
		frame, err := hex.DecodeString(strings.ReplaceAll(line[3], " ", ""))
		if err != nil {
			t.Fatalf("%s: %v", line[2], err)
		}
		checkConversationFrame(t, line[1], line[2], frame, pending)
	}
	if len(pending) != 0 {
		t.Errorf("requests without a reply: %v", pending)
	}
}

func checkConversationFrame(t *testing.T, who, what string, frame []byte, pending map[string]bool) {
	if who == "C" {
		var r Request
		mustDecode(t, frame, r.Decode)
		if r.String() != what || r.Check() != nil {
			t.Errorf("the bytes say %v (%v), the text %s", r, r.Check(), what)
		}
		pending[matchKey(r.Op, r.ID, r.Key)] = true
		return
	}
	var r Reply
	mustDecode(t, frame, r.Decode)
	if r.String() != what {
		t.Errorf("the bytes say %v, the text %s", r, what)
	}
	match := matchKey(r.Op, r.ID, r.Key)
	if r.Status != StatusPush && !pending[match] {
		t.Errorf("%v answers nothing", r)
	}
	delete(pending, match)
}

func matchKey(op Op, id uint32, key []byte) string { return fmt.Sprintf("%v %d %q", op, id, key) }
