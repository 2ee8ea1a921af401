using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster;

/// <summary>The default audit policy: logs writes by users and their programs, and their reads of secrets.</summary>
internal static class ClusterAudit
{
    private const string Policy = """
        # Which requests kapell up writes to log/audit.log. Change it as you like: it is read at every start.
        apiVersion: audit.k8s.io/v1
        kind: Policy
        omitStages: [RequestReceived, ResponseStarted]
        rules:
        - level: None
          userGroups: [system:nodes, "system:serviceaccounts:kube-system"]
        - level: None
          users: [system:kube-controller-manager, system:kube-scheduler, system:kube-proxy, kapell-up]
        - level: None
          resources:
          - {group: "", resources: [events]}
          - {group: events.k8s.io, resources: [events]}
          - {group: coordination.k8s.io, resources: [leases]}
        # Reads of these resources are logged too: they reveal secrets, or give access to pods and nodes.
        - level: Metadata
          resources:
          - {group: "", resources: [secrets, pods/exec, pods/attach, pods/portforward, pods/proxy, services/proxy, nodes/proxy]}
        - level: None
          verbs: [get, list, watch]
        - level: Metadata

        """;

    public static string PolicyFile(ClusterLayout layout) => layout.ConfFile("audit-policy.yaml");

    public static string LogFile(ClusterLayout layout) => Path.Combine(layout.Logs, "audit.log");

    public static void Ensure(ClusterLayout layout)
    {
        if (File.Exists(PolicyFile(layout)) && SpareCopy.IsGarbage(File.ReadAllBytes(PolicyFile(layout))))
        {
            throw new UpException($"{PolicyFile(layout)} is empty or damaged",
                "write your settings into it again, or remove it for the default ones");
        }

        if (!File.Exists(PolicyFile(layout)))
        {
            PrivateFile.Write(PolicyFile(layout), Encoding.UTF8.GetBytes(Policy));
        }
    }
}
