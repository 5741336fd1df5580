package fence_test

import (
	"database/sql"
	"os"
	"regexp"
	"slices"
	"testing"

	"holdfast/client/fence"
)

var accountStatement = regexp.MustCompile(`(?m)^(ALTER TABLE|UPDATE) account [^;]*`)

func accountStatementsIn(t *testing.T, page string) []string {
	text, err := os.ReadFile("../../" + page)
	checkErr(t, err, nil)
	return accountStatement.FindAllString(string(text), -1)
}

// checkDocumentedRecipe runs the manual's read-modify-write for a stale holder A and a new holder B
// in every interleaving. Each adds 1, and no write that succeeded may be lost.
func checkDocumentedRecipe(t *testing.T, db *sql.DB) {
	recipe := accountStatementsIn(t, "docs/guides/fencing.md")
	if readme := accountStatementsIn(t, "README.md"); len(recipe) != 3 || len(readme) > 0 && !slices.Equal(readme, recipe) {
		t.Fatalf("want one recipe of three statements; the manual has %q, the README %q", recipe, readme)
	}
	mustExec(t, db, `DROP TABLE account; CREATE TABLE account (id int, balance int); INSERT INTO account SELECT generate_series(0, 5), 0`)
	mustExec(t, db, recipe[0])
	tokens := map[rune]int{'A': 8, 'B': 16}
	for id, order := range []string{"AABB", "ABAB", "ABBA", "BAAB", "BABA", "BBAA"} {
		read, written := map[rune]int{}, ""
		for _, who := range order {
			var err error
			if balance, hasRead := read[who]; !hasRead {
				err = db.QueryRow(recipe[1], tokens[who], id).Scan(&balance)
				read[who] = balance
			} else if err = fence.Updated(db.Exec(recipe[2], tokens[who], id, balance+1)); err == nil {
				written += string(who)
			}
			if err != nil && (who == 'B' || err != sql.ErrNoRows && err != fence.ErrStale) {
				t.Fatalf("%s, %c: %v", order, who, err)
			}
		}
		var balance int
		checkErr(t, db.QueryRow(`SELECT balance FROM account WHERE id = $1`, id).Scan(&balance), nil)
		if balance != len(written) {
			t.Errorf("%s: %s wrote, but the balance is %d", order, written, balance)
		}
	}
}
