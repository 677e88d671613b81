package finding

// These phrases stand in texts that have no place for a field. Their writers and readers share the constants.

// AskDoctor ends an advice whose cause may be on any node. The doctor itself shows another next step in its place.
const AskDoctor = "run: edgectl doctor"

// AdviseRepair ends the error of a store that cannot be opened. The repair itself leaves it out.
const AdviseRepair = "if this is the only node, run `edgectl repair` on its data directory, " +
	"which keeps all that is whole; " +
	"in a larger cluster move the directory away and start this node with an empty one, the other nodes have the data"

// FeaturesEnabled stands in the event about features. The page leaves that event out.
const FeaturesEnabled = " are now supported by all nodes"

// Advertising follows the verdict of edged config validate. The doctor asks the running node for its address instead.
const Advertising = "; advertising "
