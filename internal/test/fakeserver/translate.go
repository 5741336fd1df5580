package fakeserver

import (
	"holdfast/internal/locks"
	"holdfast/internal/native/translate"
	"holdfast/wire"
)

// commandFor translates r for the lock table.
func commandFor(r wire.Request) (cmd locks.Command) {
	if r.Op == wire.OpCancel {
		return locks.Command{Op: locks.OpCancel, Ref: uint64(r.Target)}
	}
	translate.FillCommand(&r, &cmd)
	cmd.Operator = r.Op == wire.OpDisable // the fake has no scopes
	return cmd
}

// frameFor translates r for the hello of c. It returns false if nothing is to be sent.
func (c *Conn) frameFor(r *locks.Reply) (frame wire.Reply, ok bool) {
	ok = errorMessages.FillFrame(r, &frame)
	frame.ID = uint32(r.Ref)
	wantsDetails := c.hello.Load().Options&wire.OptionDetails != 0
	if r.Code == locks.NotGranted && wantsDetails {
		frame.Resource, frame.DisabledFor = []byte(r.Resource), []byte(r.Detail)
		if r.Holder != nil {
			frame.Detail = []byte(r.Holder.Owner)
		}
	}
	return frame, ok
}
