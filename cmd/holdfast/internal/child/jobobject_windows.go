package child

import (
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/windows"
)

// jobObject holds a process and all its descendants. They may not break away: Git Bash and Cygwin
// would do so with every program that they start.
type jobObject windows.Handle

// newJobObject returns a job object that holds one process.
func newJobObject(pid int, killOnClose bool) (jobObject, error) {
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, uint32(pid))
	if err != nil {
		return 0, err
	}
	defer windows.CloseHandle(process)
	handle, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, err
	}
	if err = jobObject(handle).setKillOnClose(killOnClose); err == nil {
		err = windows.AssignProcessToJobObject(handle, process)
	}
	if err != nil {
		windows.CloseHandle(handle)
		return 0, err
	}
	return jobObject(handle), nil
}

// setKillOnClose sets whether Windows kills the processes when this process ends.
func (j jobObject) setKillOnClose(kill bool) error {
	var info windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	if kill {
		info.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	}
	var pinner runtime.Pinner // the call takes the address as an integer
	pinner.Pin(&info)
	defer pinner.Unpin()
	_, err := windows.SetInformationJobObject(windows.Handle(j), windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	return err
}

func (j jobObject) terminate() { windows.TerminateJobObject(windows.Handle(j), 1) }

func (j jobObject) isEmpty() bool {
	pids, err := j.pids()
	return err == nil && len(pids) == 0
}

// pids lists the processes. If there are very many, it returns some of them and an error.
func (j jobObject) pids() (pids []int, err error) {
	var list struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		_, count uint32
		pids     [256]uintptr
	}
	var pinner runtime.Pinner
	pinner.Pin(&list)
	defer pinner.Unpin()
	err = windows.QueryInformationJobObject(windows.Handle(j), windows.JobObjectBasicProcessIdList, uintptr(unsafe.Pointer(&list)), uint32(unsafe.Sizeof(list)), nil)
	for _, pid := range list.pids[:list.count] {
		pids = append(pids, int(pid))
	}
	return pids, err
}

// hasExited reports whether a process has exited. Its job object may list it for a moment longer.
func hasExited(pid int) bool {
	process, err := windows.OpenProcess(windows.SYNCHRONIZE, false, uint32(pid))
	if err != nil {
		return err == windows.ERROR_INVALID_PARAMETER
	}
	defer windows.CloseHandle(process)
	state, _ := windows.WaitForSingleObject(process, 0)
	return state == windows.WAIT_OBJECT_0
}

// resumeProcess resumes a process that was started suspended. Package os keeps no handle of its thread.
func resumeProcess(pid int) error {
	snapshot, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return fmt.Errorf("list threads: %w", err)
	}
	defer windows.CloseHandle(snapshot)
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	for err = windows.Thread32First(snapshot, &entry); err == nil; err = windows.Thread32Next(snapshot, &entry) {
		if int(entry.OwnerProcessID) == pid && resumeThread(entry.ThreadID) {
			return nil
		}
	}
	return fmt.Errorf("resume the main thread: %w", err)
}

// resumeThread reports whether the thread was suspended and has been resumed.
func resumeThread(id uint32) bool {
	thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, id)
	if err != nil {
		return false
	}
	defer windows.CloseHandle(thread)
	suspensions, err := windows.ResumeThread(thread)
	return err == nil && suspensions > 0
}
