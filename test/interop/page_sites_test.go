//go:build linux

package interop

import (
	"fmt"
	"testing"
)

// Two hundred sites and a shop's dead sensors each have their own place, so neither hides the other.
func TestPage_showsSitesApartFromDevices(t *testing.T) {
	const full = "the site reports that a disk is full"
	var all []object
	for i := range 200 {
		state := object{"site": true, "dead": i < 7, "late": i == 199}
		if i < 7 || i == 199 {
			state["why"] = full
		}
		all = append(all, madeUpDevice(fmt.Sprintf("from/shop%d/bridge", i), fmt.Sprint("shop", i), state))
	}
	for i := range 10 {
		all = append(all, madeUpDevice(fmt.Sprint("from/shop1/", i), fmt.Sprint("Freezer ", i), object{"dead": true}))
	}
	b := openBrowser(t, 390, 844, false)
	b.open(serveSite(t, all).url)
	b.equals(listIDs, "unwell,more-unwell,dead,more-dead,sites")
	b.equals(`document.querySelector("[data-id=unwell] h3").textContent`, "shop0 unwell")
	b.equals(`document.querySelector("[data-id=unwell] li").textContent.includes("`+full+`")`, "true")
	b.do(`document.querySelector("[data-id=sites] .fold").click()`)
	b.equals(`document.querySelector("[data-id=sites] h3").textContent`, "shop199 late")
	b.equals(countOf("[data-id=sites] li"), "193")
	b.equals(countOf("[data-id=sites] .watch"), "0")
}
