namespace Kapell.Cli;

/// <summary>The text of <c>kapell --help</c>.</summary>
internal static class HelpText
{
    /// <summary>The names of the commands in <see cref="All"/>.</summary>
    public static IEnumerable<string> Commands => All.Split('\n')
        .Where(static l => l.Length > 2 && l.StartsWith("  ", StringComparison.Ordinal) && char.IsAsciiLetterLower(l[2]))
        .Select(static l => l.Split(' ', StringSplitOptions.RemoveEmptyEntries)[0]);

    /// <summary>The help for a terminal, where the start of <see cref="All"/> would scroll away.</summary>
    public static string FirstScreen => All[..All.IndexOf("Operating a cluster:", StringComparison.Ordinal)]
        + "kapell help --all also lists backups, more machines, hosted clusters, the lab and tour, etcd and Consul.\n";

    public const string All = """
        kapell is etcd, Kubernetes, Consul and hosted clusters in one program.

        Usage:
          kapell COMMAND [flags]

        Every day:
          up                  start a cluster, and run it until Ctrl-C; with --name NAME, one of several in the background
          status              show whether it is up and healthy
          why [KIND/NAME]     list what does not work, or explain why an object does not
          logs [PART]         show the logs of its components
          changes             what has changed since a moment, and who changed it
          images              build, import, list or remove the images that its nodes get without a registry
          down                stop it and its containers; the data stays
          list                all clusters and labs of this machine
          delete NAME         remove a named cluster with all its data

        Choose a cluster with --name, --data-dir, --kubeconfig or --context. Real containers need Linux.
        Commands that report take -o json, and each command has --help.

        Operating a cluster:
          join                make this machine a node of another one's cluster
          config              show its settings, and where each came from; --from-k3s translates those of k3s
          check [FILE...]     list what in manifests, or in another cluster, would behave differently here
          migrate             move the objects and volumes of another cluster here
          report [FILE]       collect logs, settings and status for a bug report, without secrets
          invite              print the command that another machine joins with, as a node or as one more server
          kubeconfig          print the file that lets kubectl on another machine use the cluster
          certificates        list their expiry dates; rotate the CAs and keys
          upgrade FILE        roll out a new kapell to all machines, one at a time
          remove NODE         drain a machine and remove it from the cluster
          recover             continue with one server after quorum loss
          backup              save the cluster; list and verify the backups; show the recovery phrase
          restore FILE        restore a server from a backup
          volumes             list the claims with their newest copies; move one, or restore its files
          at TIME get ...     kubectl get, from the past: at "10 minutes ago" get pods

        Clusters for development, each from up --name NAME:
          save NAME           keep its objects and volumes
          reset NAME          go back to them

        Clusters on request, as pods of one that runs up --hosting:
          cluster             create, list, fork, put to sleep, delete and restore them

        Several machines on this one, to learn and to test:
          lab                 a store of five members, or a cluster; cut, delay, kill and heal its machines
          tour                see what a cluster does when something breaks, chapter by chapter
          console             a web page with the leader, the quorum, and buttons that inject and heal faults in a lab

        One component alone, with upstream's flags (also when called through a link of the upstream name):
          etcd                                        the store
          apiserver           kube-apiserver          the API server
          controller-manager  kube-controller-manager
          scheduler           kube-scheduler
          kubelet
          proxy               kube-proxy              routes service addresses to pods
          apiserver-balancer                          a load balancer on each node for the API servers
          tunnel                                      lets the API servers reach a node behind NAT
          hosting                                     the controller and the router of hosted clusters
          virtual-ip                                  a floating IP address for external clients, held by one server
          routes                                      the pod network between nodes
          dns                                         cluster DNS for services and pods
          ingress                                     serves Ingresses and the Gateway API
          loadbalancer                                gives addresses to Services of type LoadBalancer
          local-path                                  provisions volumes as folders of a node
          simulated-nodes                             nodes that only pretend to run pods
          story                                       keeps what changed, and earlier states of all objects
          cluster-autoscaler                          adds and removes nodes, through upstream's externalgrpc protocol

        For Consul's clients (also through a link named consul):
          consul agent        keys, sessions, services, health checks and DNS; -dev starts one without root
                              members, kv, acl, lock, connect proxy and more; kapell consul --help lists them

        Members of a running store:
          member replace      replace a dead voting member with a new one
          member take-over    replace all members of a running etcd with Kapell's

        Tests in Go:
          envtest-assets      fills a folder for KUBEBUILDER_ASSETS

        Files of a store that is not running:
          etcdutl             restore or look at a snapshot that etcdctl saved; restore a backup to a point in time; verify files

        The program:
          version             its version and commit
          completion SHELL    a script that completes commands and flags in bash, zsh or fish
          help COMMAND        the same as COMMAND --help; help --all shows this whole page

        Examples:
          kapell up
          kapell up --offline --detach --data-dir /tmp/one && KUBECONFIG=/tmp/one/kubeconfig kubectl get nodes
          kapell etcd --data-dir /tmp/store --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379

        """;
}
