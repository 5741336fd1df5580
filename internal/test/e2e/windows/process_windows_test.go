package windows

import (
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/windows"
)

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// childOf returns the ID of parent's child with that program name.
func childOf(t *testing.T, parent int, name string) uint32 {
	snapshot, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	must(t, err)
	defer windows.CloseHandle(snapshot)
	entry := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for must(t, windows.Process32First(snapshot, &entry)); ; must(t, windows.Process32Next(snapshot, &entry)) {
		if int(entry.ParentProcessID) == parent && strings.EqualFold(windows.UTF16ToString(entry.ExeFile[:]), name) {
			return entry.ProcessID
		}
	}
}

// commandLine reads a process's command line from its memory.
func commandLine(t *testing.T, pid uint32) string {
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_INFORMATION|windows.PROCESS_VM_READ, false, pid)
	must(t, err)
	defer windows.CloseHandle(process)
	read := func(from uintptr, to unsafe.Pointer, size uintptr) {
		must(t, windows.ReadProcessMemory(process, from, (*byte)(to), size, nil))
	}
	var info struct { // PROCESS_BASIC_INFORMATION, without pointers for the garbage collector to follow
		_, peb uintptr
		_      [4]uintptr
	}
	must(t, windows.NtQueryInformationProcess(process, windows.ProcessBasicInformation, unsafe.Pointer(&info), uint32(unsafe.Sizeof(info)), nil))
	var parameters uintptr
	read(info.peb+unsafe.Offsetof(windows.PEB{}.ProcessParameters), unsafe.Pointer(&parameters), unsafe.Sizeof(parameters))
	var line struct { // UNICODE_STRING
		bytes, _ uint16
		buffer   uintptr
	}
	read(parameters+unsafe.Offsetof(windows.RTL_USER_PROCESS_PARAMETERS{}.CommandLine), unsafe.Pointer(&line), unsafe.Sizeof(line))
	text := make([]uint16, line.bytes/2)
	read(line.buffer, unsafe.Pointer(&text[0]), uintptr(line.bytes))
	return windows.UTF16ToString(text)
}
