// Package web serves records, the cluster's state and a status page by HTTP. It uses package router, so any node
// answers for any partition.
//
//	web.go       what is served, and to which pages
//	rights.go    routes, sign-in and permissions
//	postpone.go  the answer while the node does not know its users
//	notice.go    what a browser shows in place of the page
//	memory.go    each client's share of the memory
//	exchange.go  the memory and the quota of one request
//	body.go      reading and unpacking a body
//	produce.go   records in
//	request.go   which records a request wants
//	params.go    times, keys and unknown parameters
//	search.go    records by key and time
//	fetch.go     reading records within the memory
//	records.go   records out, once
//	csv.go       records out as a spreadsheet
//	series.go    the chart of a key
//	series_csv.go  its hours, days or months as a spreadsheet
//	grafana.go   charts for Grafana
//	stream.go    records out as they come
//	follow.go    one read of the log for all that follow it
//	sendaway.go  the end of reads on a node that is cut off
//	cursor.go    a reader's position, valid on every node
//	leaders.go   the page's map and timeline of the leaders
//	former_nodes.go  the names of leaders that were removed
//	headline.go  the worst trouble, for the top of the page
//	viewer.go    who looks at the page, and with which rights
//	holders.go   which node holds the shared address
//	clients.go   the MQTT and Kafka clients, for the page
//	topic_view.go  the partitions and groups of a topic, for the page
//	browse.go    a page of its records, which browse_request.go chooses
//	page.go      the page: page.html and page/, with nothing from elsewhere
package web
