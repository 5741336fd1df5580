package backfill

import (
	"errors"
	"io"
	"time"
)

// A transfer takes as long as the link needs, so only the time without progress is limited.

var errStalled = errors.New("the transfer has stalled")

func (s *Service) stallLimit() time.Duration { return stallTimeout + s.FailureTimeout }

// progressWriter calls onProgress before each write.
type progressWriter struct {
	dst        io.Writer
	onProgress func()
}

func (w progressWriter) Write(p []byte) (int, error) {
	w.onProgress()
	return w.dst.Write(p)
}

// progressReader calls onProgress before each read.
type progressReader struct {
	src        io.Reader
	onProgress func()
}

func (r progressReader) Read(p []byte) (int, error) {
	r.onProgress()
	return r.src.Read(p)
}
