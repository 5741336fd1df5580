// This program prints what the package fence stores: its table, and an object with the fencing token 20.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"

	"holdfast/client/fence"
)

type store map[string]fence.Object

func (s store) Get(_ context.Context, name string) (fence.Object, error) { return s[name], nil }

func (s store) Put(_ context.Context, name string, o fence.Object) error {
	o.Version += "+"
	s[name] = o
	return nil
}

func main() {
	objects := store{}
	for _, token := range []uint64{10, 20} {
		err := fence.UpdateEnvelope(context.Background(), objects, "envelope", token, func(old []byte) ([]byte, error) { return append(old, "line\n"...), nil })
		if err != nil {
			log.Fatal(err)
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"Table": fence.CreateTable, "Objects": objects}); err != nil {
		log.Fatal(err)
	}
}
