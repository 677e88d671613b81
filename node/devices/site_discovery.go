package devices

import (
	"strings"

	"edged/node/mqtt/discovery"
)

// A site's discovery messages name its topics as the site knows them. At the hub, the message and the topics lie below
// the site-topic. For example, from/shop7/homeassistant/sensor/freezer/config names freezer/t, and so describes
// from/shop7/freezer/t. The hub may read that message before the first health of shop7, and then reads it again.

// noteSite takes the stream of a site's health. It ignores any other stream.
func (c *catalog) noteSite(s *stream) {
	if s.Site == nil || c.sites[siteTopicOf(s)] || len(c.sites) >= maxKnownSites {
		return
	}
	if c.sites == nil {
		c.sites = map[string]bool{}
	}
	c.sites[siteTopicOf(s)] = true
	c.hasNewSite = true
}

// maxKnownSites bounds catalog.sites. It leaves room for sites that have been closed since the start.
const maxKnownSites = 4 * maxSites

// siteOf returns the site-topic above a discovery topic, or "". Sites are not nested, so the outermost counts.
func (c *catalog) siteOf(topic string) (site string) {
	for above, _ := cutLeaf(topic); above != ""; above, _ = cutLeaf(above) {
		if c.sites[above] {
			site = above
		}
	}
	return site
}

// keyAtSite returns a key without the site-topic above it.
func (c *catalog) keyAtSite(key string) string {
	if site := c.siteOf(key); site != "" {
		return strings.TrimPrefix(key, site+"/")
	}
	return key
}

// parseFrom reads a discovery message. site is "" for a message of no site, and reach is the header of that name.
func parseFrom(site, topic string, payload []byte, reach string) discovery.Message {
	m, within := discovery.Parse(topic, payload), discovery.ParseReach(reach)
	if site == "" {
		return m.Within(within)
	}
	return m.Below(site).Within(within.OfSite(site))
}
