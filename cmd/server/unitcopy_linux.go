package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"holdfast/internal/daemon/config"
)

// unitCopy is the service as a one-shot unit that starts no node, and affects no other unit.
type unitCopy struct {
	lines    []string
	commands map[string][]string // the values of each Exec…= since its last reset; they are not in lines
	newLog   string              // a file of StandardOutput= that systemd will create
}

var (
	unitCommentPattern      = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?`)
	unitContinuationPattern = regexp.MustCompile(`(?m)((?:^|[^\\])(?:\\\\)*)\\(?:\n|\z)`)
	unitCommandPattern      = regexp.MustCompile(`^([-+!:]*)("[^"]*"|\S*)(.*)`)
	logFilePattern          = regexp.MustCompile(`^(?:file|append|truncate):(.*)`)

	// The rest of [Unit] could start or stop other units.
	keptUnitKeyPattern = regexp.MustCompile(`^(Condition\w+|Assert\w+|RefuseManualStart)$`)
	// These concern a process that stays, or act on what the running node uses.
	droppedServiceKeyPattern = regexp.MustCompile(`^(Restart\w*|RemainAfterExit|ExitType|PIDFile|BusName|Sockets|StandardInput|\w+Action|TTY\w+|Utmp\w+)$`)

	// nameSpecifiers would otherwise stand for the name of the copy.
	nameSpecifiers = strings.NewReplacer("%%", "%%", "%n", unitName, "%N", "holdfastd", "%p", "holdfastd", "%P", "holdfastd",
		"%j", "holdfastd", "%J", "holdfastd", "%f", "/holdfastd")
)

// omissions are the commands and the required services that a copy leaves out.
type omissions struct {
	warnings      string
	preparesStart bool // one of them may supply what the node needs, so a failure is no verdict
}

func (o *omissions) add(preparesStart bool, format string, args ...any) {
	o.warnings += "holdfastd: warning: " + fmt.Sprintf(format, args...) + "\n"
	o.preparesStart = o.preparesStart || preparesStart
}

// copyUnit makes the copy from the unit's properties and files.
func copyUnit(ctx context.Context, unit map[string]string, files []string, skipped *omissions) (*unitCopy, error) {
	c := &unitCopy{commands: map[string][]string{}}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		c.addFile(string(text))
	}
	if err := c.addRequired(ctx, unit, skipped); err != nil {
		return nil, err
	}
	// With Before=, a start of the service waits until the copy has closed the ports.
	c.lines = append(c.lines, "[Unit]", "Before="+unitName, "[Service]", "Type=oneshot", "NotifyAccess=main", "RemoveIPC=no")
	if strings.Contains(strings.Join(c.lines, "\n"), "Credential") {
		c.lines = append(c.lines, "BindReadOnlyPaths=-%d:/run/credentials/"+unitName)
	}
	ports, err := c.protectRunningNode(unit)
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"ExecCondition", "ExecStartPre", "ExecStartPost"} {
		for _, command := range c.commands[key] {
			prefix, program, args := splitCommand(command)
			if key == "ExecStartPre" && isThisProgram(unit, program) && strings.HasPrefix(args, " check-env ") && !strings.Contains(args, ";") {
				c.lines = append(c.lines, fmt.Sprintf("%s=%s%q%s", key, prefix, program, args))
			} else {
				skipped.add(key != "ExecStartPost", "this check does not run %s=%s, so the service may give another result", key, program)
			}
		}
	}
	prefix, program, args := splitCommand(strings.Join(c.commands["ExecStart"], " ; "))
	if _, err := exec.LookPath(program); err != nil && strings.HasPrefix(program, "/") && unit["RootDirectory"]+unit["RootImage"] == "" {
		return nil, fmt.Errorf("%w: ExecStart=: %w", errNoStart, err)
	}
	if !isThisProgram(unit, program) || len(c.commands["ExecStart"]) != 1 {
		return nil, errors.New("ExecStart= runs a wrapper or another holdfastd than this one, which might start a node; " +
			"use --check-config with the service's program, user and settings")
	}
	c.lines = append(c.lines, fmt.Sprintf("ExecStart=%s%q %s%s%s", prefix, program, checkArgument, ports, args))
	return c, nil
}

// addRequired adds the mounts that the service requires, which include those of RequiresMountsFor=. It starts no other service.
func (c *unitCopy) addRequired(ctx context.Context, unit map[string]string, skipped *omissions) error {
	for _, key := range []string{"Requires", "Requisite", "BindsTo"} {
		for name := range strings.FieldsSeq(strings.NewReplacer(`"`, "", `\\`, `\`).Replace(unit[key])) {
			if !strings.HasSuffix(name, ".service") && !strings.HasSuffix(name, ".mount") {
				continue
			}
			switch other, err := showUnit(ctx, name); {
			case err != nil:
				return err
			case other["LoadState"] != "loaded":
				return fmt.Errorf("%w: %s", errNoStart, other["LoadError"])
			case other["ActiveState"] == "active":
			case strings.HasSuffix(name, ".service"):
				skipped.add(true, "the service requires %s, which is not active, and which this check does not start", name)
			case unit["MainPID"] != "0":
				return fmt.Errorf("%s is not mounted, and could hide the files of the running node; stop the service first", name)
			default:
				c.lines = append(c.lines, "[Unit]", key+"="+name, "After="+name)
			}
		}
	}
	return nil
}

// addFile adds the lines of a unit file or drop-in that are safe; see systemd.syntax(7).
func (c *unitCopy) addFile(text string) {
	text = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n", "\x00", "\n").Replace(text)
	text = unitCommentPattern.ReplaceAllString(nameSpecifiers.Replace(text), "")
	section := ""
	for line := range strings.Lines(unitContinuationPattern.ReplaceAllString(text, "$1 ")) {
		key, value, assigns := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch log := logFilePattern.FindStringSubmatch(value); {
		case strings.HasPrefix(key, "["):
			section = key
		case assigns && section == "[Unit]" && keptUnitKeyPattern.MatchString(key):
			c.lines = append(c.lines, section, key+"="+value+" ") // after the space, a backslash continues nothing
		case !assigns || section != "[Service]" || droppedServiceKeyPattern.MatchString(key):
		case strings.HasPrefix(key, "Exec") && !strings.Contains(key, "Path"):
			c.commands[key] = append(c.commands[key], value)
			if value == "" {
				c.commands[key] = nil
			}
		case key == "StandardOutput" && log != nil:
			c.lines = append(c.lines, section, key+"=append:"+log[1])
			if _, err := os.Lstat(log[1]); err != nil {
				c.newLog = log[1]
			}
		default:
			c.lines = append(c.lines, section, key+"="+value+" ")
		}
	}
}

// splitCommand splits the value of an Exec…=. args is empty or begins with white space.
func splitCommand(command string) (prefix, program, args string) {
	parts := unitCommandPattern.FindStringSubmatch(command) // matches anything
	program = strings.Trim(parts[2], `"`)
	found, _ := exec.LookPath(program) // empty if there is none
	return parts[1], cmp.Or(found, program), parts[3]
}

// isThisProgram reports whether the service finds the file of this process at path. No other program is known to start no node.
func isThisProgram(unit map[string]string, path string) bool {
	for bind := range strings.FieldsSeq(unit["BindPaths"] + " " + unit["BindReadOnlyPaths"]) {
		if parts := strings.Split(bind, ":"); len(parts) > 1 && parts[0] != parts[1] && config.Within(path, parts[1]) {
			return false
		}
	}
	self, _ := os.Stat("/proc/self/exe") // SameFile is false for nil
	other, _ := os.Stat(path)
	return os.SameFile(self, other) && unit["RootDirectory"]+unit["RootImage"] == ""
}
