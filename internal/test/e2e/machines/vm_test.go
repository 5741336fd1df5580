//go:build machines

package machines

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/test/harness"
)

// guestPort is the HTTP port of the first node inside the virtual machine.
const guestPort = 7621

// vm is a virtual machine that runs all nodes on one disk. It has no network but one forwarded port.
type vm struct {
	kernel, initrd string
	addr           string // leads to guestPort
	disk           *disk
	clock          time.Time
}

func newVM(t *testing.T, server string, s storage) *vm {
	harness.Need(t, "qemu-system-x86_64", "mke2fs", "busybox")
	kernelDir := os.Getenv("TEST_KERNEL_DIR")
	kernels, _ := filepath.Glob(kernelDir + "/boot/vmlinuz-*")
	if kernelDir == "" || len(kernels) == 0 {
		t.Skip("needs Debian's cloud kernel in TEST_KERNEL_DIR: see tools/setup.sh")
	}
	dir := t.TempDir()
	pack := exec.Command("testdata/initrd.sh", dir, kernelDir, server)
	pack.Stdin = strings.NewReader(guestSettings(s))
	mustRun(t, pack)
	return &vm{kernels[0], filepath.Join(dir, "initrd"), harness.ReserveAddr(t), newDisk(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
}

func guestSettings(s storage) (lines string) {
	cluster := harness.Cluster{Scheme: "http", Env: s.env}
	for i := range s.nodes {
		name, port := fmt.Sprint("n", i+1), guestPort+10*i
		cluster.Nodes = append(cluster.Nodes, &harness.Node{
			Name: name, NativeAddr: fmt.Sprint("127.0.0.1:", port-1), HTTPAddr: fmt.Sprint("0.0.0.0:", port), PeerAddr: fmt.Sprint("127.0.0.1:", port),
			Env: []string{"HOLDFAST_DATA_DIR=/data/" + name, "HOLDFAST_ALLOW_ANONYMOUS=true"},
		})
	}
	for _, n := range cluster.Nodes {
		lines += strings.Join(cluster.Settings(n), " ") + "\n"
	}
	return lines
}

// boot starts the machine with an earlier clock than last time, so that only the disk can keep tokens
// rising. diskStopped receives the result of disk.serve.
func (v *vm) boot(t *testing.T) (qemu *harness.Process, diskStopped <-chan error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "disk"), os.NewFile(uintptr(fds[1]), "disk")
	defer theirs.Close()
	t.Cleanup(func() { ours.Close() })
	v.clock = v.clock.Add(-24 * time.Hour)
	cmd := exec.Command("qemu-system-x86_64", "-accel", "tcg", "-m", "1024", "-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio",
		"-kernel", v.kernel, "-initrd", v.initrd, "-append", "console=ttyS0 quiet panic=-1 no_timer_check cryptomgr.notests mitigations=off",
		"-rtc", "base="+v.clock.Format(time.DateOnly),
		"-nic", fmt.Sprintf("user,model=virtio-net-pci,restrict=on,hostfwd=tcp:%s-:%d", v.addr, guestPort),
		"-drive", "if=virtio,driver=nbd,server.type=fd,server.str=3")
	cmd.ExtraFiles = []*os.File{theirs}
	stopped := make(chan error, 1)
	go func() { stopped <- v.disk.serve(ours) }()
	qemu = harness.Start(t, cmd)
	await(t, "the machine to boot", func() bool { return strings.Contains(qemu.Log.Text(), "started") || !qemu.Running() })
	return qemu, stopped
}
