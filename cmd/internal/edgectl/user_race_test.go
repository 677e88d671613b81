package edgectl

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// addAtOnce lets several processes add one user, each with a rule for USER/NUMBER. It returns their exit codes.
func addAtOnce(t *testing.T, user string) (codes []int) {
	const scripts = 6
	var commands []*exec.Cmd
	for i := range scripts {
		line := fmt.Sprintf("user add %s --generate-password --write %s/%d", user, user, i)
		command := exec.CommandContext(t.Context(), "edgectl", strings.Fields(line)...)
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		commands = append(commands, command)
	}
	for _, command := range commands {
		_ = command.Wait() // All commands but one fail, and the exit codes say which.
		codes = append(codes, command.ProcessState.ExitCode())
	}
	return codes
}

func TestUserAdd_ofSeveralAtOnceOneWinsWithItsRules(t *testing.T) {
	newHouse(t)
	wantExit(t, "user add ann --generate-password --yes", 0, "may do everything")
	const rounds = 6 // The processes do not overlap in each round.
	for round := range rounds {
		user := fmt.Sprint("plc", round)
		codes := addAtOnce(t, user)
		winner := slices.Index(codes, 0)
		rules, _, _ := edgectl(t, "", "acl list")
		hasOwnRule := strings.Contains(rules, fmt.Sprint(user, "/", winner))
		if winner < 0 || slices.Contains(codes[winner+1:], 0) || !hasOwnRule || strings.Count(rules, user+"/") != 1 {
			t.Errorf("the exit codes for %s are %v, and the rules\n%s", user, codes, rules)
		}
	}
}
