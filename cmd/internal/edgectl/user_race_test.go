package edgectl

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestUserAdd_ofSeveralAtOnceOneWinsWithItsRules(t *testing.T) {
	newHouse(t)
	wantExit(t, "user add ann --generate-password --yes", 0, "may do everything")
	const scripts = 6
	var commands []*exec.Cmd
	for i := range scripts {
		line := fmt.Sprintf("user add plc --generate-password --write plant/%d", i)
		command := exec.CommandContext(t.Context(), "edgectl", strings.Fields(line)...)
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		commands = append(commands, command)
	}
	var codes []int
	for _, command := range commands {
		_ = command.Wait() // All commands but one fail, and the exit codes say which.
		codes = append(codes, command.ProcessState.ExitCode())
	}
	winner := slices.Index(codes, 0)
	rules, _, _ := edgectl(t, "", "acl list")
	hasOwnRule := strings.Contains(rules, fmt.Sprint("plant/", winner))
	if winner < 0 || slices.Contains(codes[winner+1:], 0) || !hasOwnRule || strings.Count(rules, "plant/") != 1 {
		t.Errorf("the exit codes are %v, and the rules\n%s", codes, rules)
	}
}
