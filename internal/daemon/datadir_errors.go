package daemon

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"holdfast/internal/daemon/config"
	"holdfast/internal/quorum/store"
	"holdfast/internal/storage/journal"
	"holdfast/internal/storage/tokenmark"
)

// dataDirError names the setting in err, and adds advice where the cause is known. Such an error is
// fatal, because a node that started without its data could grant held keys and repeat fencing tokens.
func (d *Daemon) dataDirError(err error) error {
	advice := ""
	switch {
	case d.hasDefaultDataDir() && errors.Is(err, tokenmark.ErrInUse):
		advice = "; stop that process, or give this node other ports or its own HOLDFAST_DATA_DIR"
	case isDiskFull(err):
		advice = fmt.Sprintf("; free space on the disk of %s and start again", d.cfg.DataDir)
	case d.canLeaveDataDir(err):
		advice = "; " + config.DataDirAdvice
	case d.hasDefaultDataDir() && isSystemError(err):
		advice = fmt.Sprintf("; %s has this node's locks: repair it, or move its files to a usable directory and set HOLDFAST_DATA_DIR to that", d.cfg.DataDir)
	}
	hidden := (errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist)) && config.Within(string(d.cfg.DataDir), config.HomeDirs...)
	if d.cfg.UnderSystemd() && d.cfg.IsSet("HOLDFAST_DATA_DIR") && (hidden || errors.Is(err, syscall.EROFS)) {
		advice = "; " + d.cfg.SandboxAdvice()
	}
	return fmt.Errorf("HOLDFAST_DATA_DIR: %w%s", err, advice)
}

func (d *Daemon) hasDefaultDataDir() bool { return !d.cfg.IsSet("HOLDFAST_DATA_DIR") && !d.cfg.Raft() }

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func isSystemError(err error) bool {
	_, is := errors.AsType[syscall.Errno](err)
	return is
}

// canLeaveDataDir reports whether err shows the default data directory to be unusable, and no locks would stay behind in it.
func (d *Daemon) canLeaveDataDir(err error) bool {
	dir := string(d.cfg.DataDir)
	isUnusable := dir != "" && isSystemError(err) && !isDiskFull(err)
	return d.hasDefaultDataDir() && isUnusable && !journal.Exists(dir) && !store.Exists(dir)
}

// withOptionalDataDir calls open. A node without a journal needs no data directory, so if the default
// one is unusable, it calls open again without it.
func (d *Daemon) withOptionalDataDir(open func() error) error {
	err := open()
	if d.cfg.Journal != "off" || !d.canLeaveDataDir(err) {
		return err
	}
	cause, _ := errors.AsType[syscall.Errno](err)
	d.log.Warn("running without the default data directory, which is unusable: a restart with the clock set back could repeat fencing tokens",
		"event", "journal", "dir", string(d.cfg.DataDir), "err", cause)
	_ = d.closeDataDir() // it holds nothing that could be lost
	d.dataDir, d.cfg.DataDir = nil, ""
	return open()
}
