namespace Kapell.Cli.Tour;

/// <summary>The tour in English.</summary>
internal static class EnglishTour
{
    public static TourTexts Texts { get; } = new()
    {
        Welcome = "{0} chapters, each on a real cluster that is broken for you. Every command is printed, so that you can repeat it.\n"
            + "One chapter alone: {1}",
        YourGuess = "Your guess (Enter to see)",
        GuessedRight = "You guessed right.",
        RightAnswer = "The answer: {0}.",
        Meaning = "If you run a cluster:",
        PressEnter = "Enter for the next chapter, q to stop",
        Done = "{0} of {1} chapters showed what they promised.",
        NotShown = "this chapter could not show its claim: {0}",
        NeedsRoot = "The other chapters need machines of a lab, and so Linux and root: sudo kapell tour",
        NeedsPrograms = "The chapter {0} was left out: this machine has no {1}.",
        LabStarts = "A lab starts; it ends with the tour.",
        InSecondTerminal = "in a second terminal",
        Copies = new(
            "Every member has the data",
            "Five members hold the same data. A value is written at one of them, and read at the others right after that.",
            "When does another member return the new value?",
            ["at once", "after the next heartbeat", "only the leader returns it"],
            "clients may talk to any member. A read asks the leader for its position in the log and waits until it has caught up, so it is "
                + "never "
                + "stale. A serializable read skips that, and may be old."),
        Leader = new(
            "The leader dies",
            "One member leads and takes all writes. It is killed while a client writes without a pause.",
            "What happens to the writes that the leader had confirmed?",
            ["the last ones are lost", "all of them are there", "they come back when the leader does"],
            "nobody has to act when a leader dies. Clients retry for about a second, which the API server does by itself."),
        Quorum = new(
            "How many may fail",
            "Three of five members must agree on a write. Now two members die, and then a third.",
            "What does the store do with two of five members left?",
            ["it writes on the two that live", "it refuses writes until one comes back", "it makes the two a new cluster"],
            "3 members survive 1 failure, 5 survive 2, 7 survive 3. A fourth member adds no safety: it is one more that can fail, and one "
                + "more must agree."),
        Log = new(
            "All members lose power",
            "A client writes without a pause. Then all five members are killed in the same moment.",
            "How much of what was confirmed is missing afterwards?",
            ["nothing", "the last second", "what was in memory"],
            "a member confirms a write only after it is in its log on the disk. The disk's flush is therefore what a write costs: give the "
                + "store "
                + "a fast one."),
        Partition = new(
            "The cluster is cut in two",
            "A cable breaks: two members on one side, three on the other. Clients reach both sides.",
            "Which side accepts writes?",
            ["both, and the newest wins", "neither", "the side with three"],
            "a store never has two truths. Put the members into three zones, so that the loss of one zone leaves a majority."),
        Watch = new(
            "A watch tells, nobody asks",
            "A client watches a key. Another client writes it.",
            "How does the first one learn of the change?",
            ["it asks every second", "the member sends it over the open connection", "the other client tells it"],
            "all of Kubernetes works like this: controllers, scheduler and kubelets hold a watch at the API server, and only the API "
                + "server "
                + "holds one at the store. Consul answers the same need with queries that block until something changes."),
        Lease = new(
            "A lease runs out",
            "A key hangs on a lease of three seconds. Its owner stops renewing it.",
            "What happens to the key?",
            ["it stays until somebody deletes it", "the store deletes it", "it becomes read-only"],
            "this is why events are gone after an hour. Schedulers and nodes use Lease objects instead, through the API server."),
        Size = new(
            "A hundred thousand keys",
            "A cluster of thousands of nodes is a few hundred thousand keys. A hundred thousand are written now, through Raft, to five "
                + "members.",
            "How long does that take?",
            ["seconds", "minutes", "hours"],
            "size is seldom the limit; the disk's flush and large objects are. Events make most of the writes."),
        Door = new(
            "Only the API server reaches the store",
            "The store holds everything, also the secrets. Somebody who has a certificate of the cluster, but not the API server's, asks "
                + "it "
                + "for a key.",
            "What does the store answer?",
            ["the value", "nothing: the connection is refused", "the value, without secrets"],
            "whoever reaches the store owns the cluster. Keep its port closed, and its certificates on the servers."),
        Path = new(
            "Who does what for a deployment",
            "You write one object. Nobody calls anybody: each component sees a change, and writes the next object.",
            "Who creates the pods?",
            ["kubectl", "the deployment controller", "the replica set controller"],
            "kapell why --history KIND/NAME shows this for your own objects, with the reason when something does not run."),
        Gates = new(
            "Three gates before the store",
            "A request passes three gates: who are you, may you, is it valid. Two requests now fail at the second and the third.",
            "What is left of a refused request in the store?",
            ["nothing", "a record of it", "an object that is not valid"],
            "a wrong manifest or missing right cannot damage the stored state. The answer says which gate refused, and why."),
        Secrets = new(
            "What a secret looks like on the disk",
            "A secret is created with kubectl. Then its raw bytes are read from the store.",
            "Can you find the password in them?",
            ["yes, as text", "yes, in base64", "no"],
            "Kapell encrypts secrets from the first start. The key is in the cluster's data folder and in its backups: guard both."),
        Healing = new(
            "Deleted pods come back",
            "A deployment wants three pods. All three are deleted, and afterwards the deployment itself.",
            "How do you get rid of pods for good?",
            ["delete them twice", "delete their owner", "stop the node"],
            "you say what you want, and controllers compare it with what is there. Change the owner, not its pods."),
        Reasons = new(
            "A pod that does not start",
            "A pod names an image that does not exist. The kubelet cannot start it, and says so.",
            "Where does the reason stand?",
            ["only in the node's log", "in events, for an hour", "in the deployment"],
            "events are objects with a lease of an hour. kapell why and kapell changes still know the reason a week later."),
        Adoption = new(
            "The control plane dies, containers live",
            "Kapell is killed on a server: store, API server, scheduler and kubelet at once. Then it starts again.",
            "What happens to the containers there?",
            ["they restart", "they go on as if nothing had happened", "they move to another node"],
            "you can upgrade or restart the control plane at any time. The kubelet finds its containers again."),
        Controllers = new(
            "Three controllers, one works",
            "Each server has the controllers, but only the holder of a lease works. The holder's machine now loses its power, and a "
                + "deployment "
                + "wants ten pods.",
            "How many pods are made?",
            ["ten", "twenty, one set by each controller", "none until the machine is back"],
            "run as many copies of a controller as you like. The lease chooses one, and another one takes over after its end."),
        Growing = new(
            "A server loses its disk",
            "One of three servers comes back with an empty disk. It joins again with one command.",
            "What has to be done to the store?",
            ["remove the old member, add a new one, copy the data", "nothing", "restore a backup"],
            "with etcd this is the dangerous hour: a wrong order of steps loses the quorum. Here the cluster replaces the member itself."),
        Pod = new(
            "A kubelet sees only its own pods",
            "A watch asks the API server for the pods of node1, with the filter of that node's kubelet. Then two pods are created, and the "
                + "scheduler puts one of them on node1.",
            "When does the watch first hear of that pod?",
            ["when the pod is created", "when the scheduler has bound it", "when its container runs"],
            "a pod without a node is the scheduler's problem, a pod with a node the kubelet's. kubectl get pods -o wide tells which."),
        Calls = new(
            "Nobody calls a kubelet",
            "The firewall of node1 now refuses every incoming connection. Then a pod is created for that node.",
            "Does the pod start?",
            ["yes", "no: the scheduler cannot reach the kubelet", "only after the firewall is open again"],
            "the kubelet opens the connection, and finds its work at the API server. Only logs, exec and metrics need a way to the node."),
        Restore = new(
            "The store is lost",
            "A backup is made while a pod runs on node1. Then the only server loses its store, and the backup is restored.",
            "What happens to the pod's container?",
            ["it starts anew", "it goes on, and belongs to the cluster again", "it goes on, unknown to the cluster"],
            "containers outlive the store, but only a backup says whose they are. What was written after the backup is lost."),
        Exchange = new(
            "The store can be exchanged",
            "The API server hides the store from everybody else. A second API server now starts on the etcd that this machine has "
                + "installed.",
            "What must change for kubectl?",
            ["only the address", "a flag that names the store", "it needs etcd's certificate"],
            "components and clients know only the API server. You can keep an etcd that you trust, and exchange one part at a time."),
        Nodes = new(
            "Two thousand nodes",
            "Two thousand simulated nodes register at one server. Each then renews a lease every ten seconds, as a kubelet does.",
            "How many writes a second does it take to know that they live?",
            ["none", "two thousand", "two hundred"],
            "idle nodes are a steady load on the store. kapell up --simulated-nodes 5000 lets you try a size before you pay for it."),
        Checks = new()
        {
            ReadEverywhere = "all {0} members return the new value",
            NeverOlder = "{0} writes, each read at another member right after it: never an older value",
            NewLeader = "{0} led; now {1} leads, in term {2}",
            Gap = "writes stopped for {0} ms",
            AllPresent = "{0} writes were confirmed, and {1} are there",
            StillWrites = "with {0} of 5 members the store writes",
            RefusesWrites = "with 2 of 5 members it refuses",
            WritesAgain = "with 3 of 5 it writes again",
            SmallSideRefuses = "the side with two refuses",
            LargeSideWrites = "the side with three writes",
            OneTruth = "after the cut both sides have the same value",
            EventCame = "the change was there after {0} ms, and nobody had asked",
            KeyGone = "the key is gone {0} s after its last renewal",
            KeysPerSecond = "{0} keys in {1} s, on five members",
            StoreRefuses = "the store refuses a certificate that is not the API server's",
            EveryWriter = "each step was written by another component: {0}",
            NameRefused = "the wrong name was refused: {0}",
            ReaderRefused = "who may only read cannot delete",
            NothingStored = "the store has nothing of it",
            NoPlainText = "the password is not in the bytes of the store",
            PodsBack = "three other pods run",
            NoOrphans = "without their owner the pods are gone too",
            ReasonNamed = "the reason is named: {0}",
            SameContainers = "the containers are the same ones: {0}",
            AnotherHolder = "{0} held the lease, now {1} does",
            ExactlyTen = "there are exactly ten pods",
            JoinedAgain = "three members vote again",
            OnlyOwnPod = "the watch saw the pod of node1, and not the other one",
            ThreeSteps = "created without a node, bound by the scheduler, started by the kubelet: one revision after the other",
            StartedUncalled = "the pod runs, and nobody could call its node",
            OnlyLogsCall = "its logs cannot be read: for them the API server does call the kubelet",
            LaterIsLost = "the cluster is back, without what was written after the backup",
            InOtherStore = "the new namespace is a key in that etcd",
            NodesReady = "{0} nodes are ready after {1} s",
        },
    };
}
