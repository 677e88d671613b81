// Package history has no code. Its folders answer questions about the records that a log holds.
//
//	by key and time   keys/ (also last values), keyindex/ (passes over most of a log), truetime/ (corrects a late clock)
//	as numbers        fields/ (splits a value), summary/ (of each hour), series/ (charts)
//	as text           recordjson/ (JSON), sheet/ (CSV)
package history
