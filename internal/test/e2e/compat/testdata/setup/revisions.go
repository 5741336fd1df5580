// This program records its further arguments in the folder that the first one names, as holdfast apply does, and
// prints the record that it then reads there. Only an overlay puts it where it may import that package.
package main

import (
	"fmt"
	"log"
	"os"

	"holdfast/cmd/holdfast/internal/clusterdir"
)

func main() {
	dir := os.Args[1]
	if err := clusterdir.Record(dir, os.Args[2:]...); err != nil {
		log.Fatal(err)
	}
	folder, err := clusterdir.Read(dir)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("formed: %v, revisions: %q\n", folder.Formed, folder.Revisions)
}
