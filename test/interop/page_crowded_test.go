//go:build linux

package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// serveCrowded serves the page over a list that omits 110 devices. Only a search finds the device "Cellar".
func serveCrowded(t *testing.T) (url string) {
	listed := []object{madeUpDevice("app/sensor", "Sensor", object{"watched": false, "messages": 50})}
	for i := range 400 {
		id := fmt.Sprint("app/reply/", i)
		listed = append(listed, madeUpDevice(id, id, object{"watched": false, "messages": 1}))
	}
	mux := pageMux()
	mux.HandleFunc("/devices", func(w http.ResponseWriter, r *http.Request) {
		answer := object{"complete": true, "devices": []object{}}
		switch r.URL.Query().Get("search") {
		case "":
			answer = object{"complete": true, "truncated": true, "omitted": 110, "devices": listed}
		case "cellar":
			answer["devices"] = []object{madeUpDevice("cellar", "Cellar", nil)}
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	return s.URL + "/"
}

func TestPage_aCutListOfDevicesKeepsTheBusyOnesAndIsSearchedByTheNode(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	url := serveCrowded(t)
	b.open(url)
	b.shows("#devices", "511 devices", "110 more")
	b.click("[data-id='level:app'] .fold")
	b.shows("[data-id='level:app']", "Sensor", "101 more")
	b.fill("#find-device", "cellar")
	b.shows("#devices", "1 of 511 devices", "Cellar")
	b.fill("#find-device", "nothing")
	b.shows("#devices", "0 of 511 devices")
	b.fill("#find-device", "")
	b.shows("#devices", "110 more")
	b.do(`location.hash = "#topic=mqtt&key=cellar"`)
	b.shows("#key-name", "Cellar")
}
