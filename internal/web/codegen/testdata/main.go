// This program is built together with the generated client.
package main

import (
	"context"
	"fmt"
	"os"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	ctx, c := context.Background(), must(NewClientWithResponses(os.Args[1]))
	grant := must(c.AcquireWithResponse(ctx, nil, AcquireRequest{Key: "job", Lease: new(SecondsInput(60)), Try: new(BooleanInput(true))})).JSON200
	fmt.Printf("%s %T\n", grant.Status, grant.Token)
	extended := must(c.ExtendWithResponse(ctx, nil, ExtendRequest{Key: "job", Token: grant.Token, Lease: new(SecondsInput("10min"))})).JSON200
	fmt.Printf("%s %v\n", extended.Status, extended.Lease > 60)
	list := must(c.LocksWithResponse(ctx, nil)).JSON200
	fmt.Printf("listed %v %T %T\n", *list.Items[0].Token == grant.Token, list.AsOf.Epoch, list.AsOf.Seq)
	release := ReleaseRequest{Key: "job", Token: grant.Token}
	fmt.Println(must(c.ReleaseWithResponse(ctx, nil, release)).JSON200.Status)
	fmt.Println(must(c.ReleaseWithResponse(ctx, nil, release)).ApplicationproblemJSON409.Code)
	fmt.Println(must(c.AcquireWithFormdataBodyWithResponse(ctx, nil, AcquireRequest{Key: "form", Lease: new(SecondsInput(60))})).JSON200.Status)
	fmt.Println(must(c.ReadyzWithResponse(ctx, &ReadyzParams{Verbose: true})).JSON200.Checks != nil)
}
