package wiring

import (
	"fmt"
	"strings"
	"testing"
)

func TestWeb_grafanaReadsWhatItsUserMaySee(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, first := startWithReadings(t, 100)
		query := func(metric, downsample string) string {
			return fmt.Sprintf(`{"start":%d,"queries":[{"metric":%q,"aggregator":"sum","downsample":%q}]}`, first, metric, downsample)
		}
		spike := first/1000 + 7
		for _, c := range []struct {
			path, body string
			status     int
			want       string
		}{
			{"keys?key=+", "", 200, `"fields":[{"name":"t","text":"-2"}]`},
			{"api/suggest?type=metrics&q=&max=1000", "", 200, `["cold#t"]`},
			{"api/suggest?type=metrics&q=cpu", "", 200, `[]`},
			{"api/aggregators", "", 200, `"increase"`},
			{"api/config/filters", "", 200, `"literal_or":`},
			{"api/suggest?type=tagk", "", 200, `["field","key"]`},
			{"api/suggest?type=tagv", "", 200, `["cold","t"]`},
			{"api/search/lookup?m=%2B%7Bkey%3D*%7D&limit=1000", "", 200, `"tags":{"field":"t","key":"cold"}}]`},
			{"api/query", query("safe|cold", "1m-avg"), 200, `"metric":"cold#t"`},
			{"api/query", query("a/#/b", "1m-avg"), 400, `not its end`},
			{"series?key=a/%23/b", "", 400, `not its end`},
			{"records?key=a/%23/b", "", 400, `not its end`},
			{"keys?key=a/%23/b", "", 400, `not its end`},
			{"series?key=order%231", "", 200, `"done":true`},
			{"api/query", query("cold#t", "1s-max"), 200, fmt.Sprintf(`:-2,"%d":90,`, spike)},
			{"api/query", query("cold#t", "1d-max"), 200, `:90`},
			{"api/query?arrays=true", query("+#door.open", "1s-last"), 200, fmt.Sprintf(`"key":"cold"},"dps":[[%d,1]]}]`, spike)},
			{"api/query", query("#", "1m-avg"), 200, `"metric":"cold#t"`},
			{"api/query", query("cold#none", "1m-avg"), 200, `[]`},
			{"api/query", query("safe", "1m-avg"), 403, `{"error":{"code":403,"message":`},
			{"api/query", query("cold", "1m-p99"), 400, `increase`},
		} {
			method := "GET"
			if c.body != "" {
				method = "POST"
			}
			status, _, body := ask(t, n, method, "/topics/plant/"+c.path, c.body, basicAuth("bob", "secret")...)
			if status != c.status || !strings.Contains(body, c.want) ||
				(status == 200 && strings.Contains(body, "safe")) {
				t.Errorf("%s %s: %d %.500s", c.path, c.body, status, body)
			}
		}
	})
}
