package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// listenerPattern captures the port and the inode of a listening socket in /proc/net/tcp.
var listenerPattern = regexp.MustCompile(`:(\w{4}) \w+:0000 0A(?: +\S+){5} +(\d+)`)

// protectRunningNode keeps systemd from changing the directories of a node that runs. It returns that node's ports for checkArgument.
func (c *unitCopy) protectRunningNode(unit map[string]string) (ports string, err error) {
	if unit["MainPID"] == "0" {
		return "", nil
	}
	proc := "/proc/" + unit["MainPID"]
	status, _ := os.ReadFile(proc + "/status") // empty, and so refused, if the node has just ended
	uid, gid := lookUpIDs("passwd", cmp.Or(unit["User"], "0"))
	if unit["Group"] != "" {
		gid, _ = lookUpIDs("group", unit["Group"])
	}
	moves := unit["DynamicUser"] == "yes"
	for dir := range strings.FieldsSeq(unit["StateDirectory"]) {
		target, _ := os.Readlink("/var/lib/" + dir) // a link if the node has started with DynamicUser=
		moves = moves || strings.HasPrefix(target, "private/")
		if info, err := os.Stat("/var/lib/" + dir); err == nil {
			c.lines = append(c.lines, fmt.Sprintf("StateDirectoryMode=%o", info.Mode().Perm()))
		}
	}
	if moves || !strings.Contains(string(status), "\nUid:\t"+uid+"\t") || !strings.Contains(string(status), "\nGid:\t"+gid+"\t") {
		return "", errors.New("the running node has another User= or Group= than the unit, or a DynamicUser=, " +
			"so systemd would change the owner of its data; stop the service first")
	}
	c.lines = append(c.lines, "RuntimeDirectoryPreserve=yes")
	return listeningPorts(proc), nil
}

// lookUpIDs returns the third and fourth field of a user's or group's entry, or nothing. Unlike os/user, getent knows LDAP users.
func lookUpIDs(database, name string) (id, gid string) {
	entry, err := runTool(context.Background(), "getent", database, name)
	if fields := strings.Split(entry, ":"); err == nil && len(fields) > 3 {
		return fields[2], fields[3]
	}
	return "", ""
}

// listeningPorts returns the ports on which a process listens. It skips what it cannot read, such as a file that was just closed.
func listeningPorts(proc string) (ports string) {
	open := map[string]bool{}
	descriptors, _ := filepath.Glob(proc + "/fd/*")
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor)
		open[target] = true
	}
	for _, table := range []string{"/net/tcp", "/net/tcp6"} {
		sockets, _ := os.ReadFile(proc + table)
		for _, socket := range listenerPattern.FindAllStringSubmatch(string(sockets), -1) {
			if open["socket:["+socket[2]+"]"] {
				ports += socket[1] + ","
			}
		}
	}
	return ports
}
