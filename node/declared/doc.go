// Package declared makes the cluster agree with a site file, for `edgectl apply` and for the setting site-file.
//
// A file has a revision, and the metadata remembers the highest revision. A node takes its own file only if the
// revision is higher. edgectl may also repeat the present revision. Nobody can apply a lower revision.
//
// For example, three boards start with revision 4. Each plans the same steps, and proposes them as one command. The
// first command wins. The others were planned for an earlier state and fail, and their nodes then find revision 4 in
// place. A year later the site has revision 9, and a spare board with revision 4 joins. Its file does nothing.
//
//	keeper.go       applies a site
//	own_file.go     follows the node's own file
//	plan.go         the steps from the metadata to a site
//	plan_users.go   those of users, rules and quotas
//	plan_topics.go  those of topics
//	export.go       describes the running site
package declared
