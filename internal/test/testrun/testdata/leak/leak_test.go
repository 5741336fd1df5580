package leak

import (
	"log"
	"testing"
)

func TestMain(m *testing.M) {
	m.Run()
	log.Fatal("found a goroutine")
}

func TestPasses(*testing.T) {}
