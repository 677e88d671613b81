package config

import (
	"fmt"
	"strings"

	"github.com/BurntSushi/toml"
)

// Assignment returns the lines of a settings file that set a name to a string, an int or a []string. The name
// bridge.NAME with an entry of Config.Bridges gives a table.
func Assignment(name string, value any) string {
	if line, ok := value.(string); ok && strings.HasPrefix(name, bridgeSetting+".") {
		if line == "" {
			return "# no [" + name + "]\n"
		}
		return bridgeTable(line)
	}
	switch v := value.(type) {
	case string:
		return name + " = " + tomlQuote(v) + "\n"
	case []string:
		if len(v) == 0 {
			return name + " = []\n"
		}
		text := name + " = [\n"
		for _, item := range v {
			text += "  " + tomlQuote(item) + ",\n"
		}
		return text + "]\n"
	}
	return fmt.Sprintf("%s = %v\n", name, value)
}

// Edit returns the text of a settings file with a new value for a setting. The old assignment becomes a comment above
// the new one, and all other lines stay. A setting that the file lacks goes to its end, but above the tables.
func Edit(text, name string, value any) string {
	lineEnd := "\n"
	if strings.Contains(text, "\r\n") {
		lineEnd = "\r\n"
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += lineEnd
	}
	assignment := strings.ReplaceAll(Assignment(name, value), "\n", lineEnd)
	bridgeName, isTable := strings.CutPrefix(name, bridgeSetting+".")
	var out, statement string
	inTables, inOldTable := false, false
	for line := range strings.Lines(text) {
		statement += line
		var values map[string]any
		if toml.Unmarshal([]byte(statement), &values) != nil {
			continue // the value goes on in the next line
		}
		if strings.HasPrefix(strings.TrimSpace(statement), "[") {
			tables, _ := values[bridgeSetting].(map[string]any)
			inTables, inOldTable = true, isTable && tables[bridgeName] != nil
			if !isTable && assignment != "" {
				out, assignment = out+assignment+lineEnd, ""
			}
		}
		if _, found := values[name]; found && !inTables {
			statement, assignment = commentOut(statement)+assignment, ""
		} else if inOldTable && len(values) > 0 {
			statement = commentOut(statement)
		}
		out, statement = out+statement, ""
	}
	if isTable {
		assignment = lineEnd + assignment
	}
	return out + statement + assignment
}

func commentOut(lines string) string {
	return "#" + strings.ReplaceAll(strings.TrimSuffix(lines, "\n"), "\n", "\n#") + "\n"
}
