package journal

import (
	"bytes"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
)

// memoryFS is an in-memory FileSystem that can fill up, fail, and lose unsynced data.
type memoryFS struct {
	mu           sync.Mutex // guards freeBytes in tests that start Run
	files        map[string]*memoryFile
	freeBytes    int          // negative = unlimited
	beforeSync   func() error // if set, can fail or delay each fsync
	afterRename  func() error // if set, supplies the result of each completed rename
	beforeCreate func() error // if set, can fail each Create
	beforeVerify func() error // if set, supplies the result of each Verify
}

type memoryFile struct {
	fs          *memoryFS
	data        []byte
	syncedBytes int
	closed      bool
}

// setFreeBytes changes the free space, and is safe to call while Run is writing.
func (m *memoryFS) setFreeBytes(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.freeBytes = bytes
}

func newMemoryFS() *memoryFS { return &memoryFS{files: map[string]*memoryFile{}, freeBytes: -1} }

func (m *memoryFS) Open(name string) (io.ReadCloser, error) {
	f := m.files[name]
	if f == nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return io.NopCloser(bytes.NewReader(slices.Clone(f.data))), nil
}

func (m *memoryFS) Create(name string) (File, error) {
	m.mu.Lock()
	full := m.freeBytes == 0
	m.mu.Unlock()
	if full {
		return nil, syscall.ENOSPC
	}
	if m.beforeCreate != nil {
		if err := m.beforeCreate(); err != nil {
			return nil, err
		}
	}
	m.deleteFile(name)
	m.files[name] = &memoryFile{fs: m}
	return m.files[name], nil
}

// deleteFile deletes a file and frees its space.
func (m *memoryFS) deleteFile(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[name]; f != nil && m.freeBytes >= 0 {
		m.freeBytes += len(f.data)
	}
	delete(m.files, name)
}

func (m *memoryFS) Remove(name string) error {
	if m.files[name] == nil {
		return fs.ErrNotExist
	}
	m.deleteFile(name)
	return nil
}

func (m *memoryFS) Verify(string) error {
	if m.beforeVerify != nil {
		return m.beforeVerify()
	}
	return nil
}

func (m *memoryFS) Rename(from, to string) error {
	f := m.files[from]
	if f == nil {
		return fs.ErrNotExist
	}
	m.deleteFile(to)
	delete(m.files, from)
	m.files[to] = f
	if m.afterRename != nil {
		return m.afterRename()
	}
	return nil
}

// Write writes as much as fits, and returns ENOSPC if that is not everything.
func (f *memoryFile) Write(p []byte) (int, error) {
	if f.closed {
		return 0, fs.ErrClosed
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if room := f.fs.freeBytes; room >= 0 {
		n := min(room, len(p))
		f.fs.freeBytes -= n
		f.data = append(f.data, p[:n]...)
		if n < len(p) {
			return n, syscall.ENOSPC
		}
		return n, nil
	}
	f.data = append(f.data, p...)
	return len(p), nil
}

func (f *memoryFile) Sync() error {
	if f.closed {
		return fs.ErrClosed
	}
	if f.fs.beforeSync != nil {
		if err := f.fs.beforeSync(); err != nil {
			return err
		}
	}
	f.syncedBytes = len(f.data)
	return nil
}

func (f *memoryFile) Trim() error { return nil }

func (f *memoryFile) Close() error {
	f.closed = true
	return nil
}

// crash returns the file system as it is after a power failure: unsynced data is randomly truncated
// and corrupted.
func (m *memoryFS) crash(r *rand.Rand) *memoryFS {
	after := newMemoryFS()
	for name, f := range m.files {
		tail := slices.Clone(f.data[f.syncedBytes:])
		tail = tail[:r.IntN(len(tail)+1)]
		for range r.IntN(3) {
			if len(tail) > 0 {
				tail[r.IntN(len(tail))] ^= byte(1 + r.IntN(255))
			}
		}
		data := append(slices.Clone(f.data[:f.syncedBytes]), tail...)
		after.files[name] = &memoryFile{fs: after, data: data, syncedBytes: len(data)}
	}
	return after
}
