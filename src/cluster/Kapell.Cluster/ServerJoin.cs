using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Component;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>
/// Prepares the data folder of a machine that was invited as a server: the cluster's keys and settings, a pod CIDR, and an etcd membership.
/// After that <c>kapell up</c> starts it like every other server. Running the same command again resumes an interrupted join.
/// </summary>
/// <param name="flags">This machine's flags, which are saved for later starts.</param>
/// <param name="node">This machine's options, for its name and addresses.</param>
internal sealed class ServerJoin(ClusterLayout layout, JoinRequest invitation, ClusterOptions node,
    IReadOnlyDictionary<string, string> flags, TimeProvider time, Action<string> say)
{
    private readonly Polling _polling = new(time, TimeSpan.FromSeconds(60));

    /// <returns>The address of this machine that the other servers know.</returns>
    /// <exception cref="UpException">The invitation is invalid, or the cluster cannot add a server now.</exception>
    public async Task<string> RunAsync(CancellationToken stopping)
    {
        FormatStamp.Check(layout, BuildFacts.Version);
        using InstanceLock locked = InstanceLock.Take(layout);
        MachineCheck.Prepare(layout);
        ClusterFacts cluster = await ClusterFinder.FindAsync(
            invitation.Server, invitation.Token, invitation.AuthorityHash, time, stopping, patience: TimeSpan.FromSeconds(45));
        string own = NodeAddresses.OfJoining(cluster.Settings.ClusterCidr, node, () => HostFacts.AddressTowards(invitation.Server));
        using ECDsa key = Key();
        string name = "kapell-server-" + Convert.ToHexStringLower(SHA256.HashData(
            [.. key.ExportSubjectPublicKeyInfo(), .. Encoding.ASCII.GetBytes(invitation.Token)]))[..16]; // a new invitation asks anew
        ClusterState state = await AskAsync(cluster, key, name, stopping);
        if (state.NamedFiles().FirstOrDefault(static f => !File.Exists(f)) is { } missing)
        {
            throw new UpException($"the flags of the cluster's components name {missing}, which this machine lacks",
                "copy it from a server, and run the same command again");
        }

        // A server that joins again keeps its settings, such as its Consul and its folder of volumes. Its address may be new.
        Dictionary<string, string> former = state.OwnFlagsIn(layout);
        former.Remove("node-ip");
        if (former.GetValueOrDefault("bind-address") is not (null or "" or "0.0.0.0" or "::"))
        {
            former["bind-address"] = own.Split(',')[0];
        }

        Dictionary<string, string> kept = flags.UnionBy(former, static flag => flag.Key).ToDictionary();
        if (own != DualStack.Map(own, static a => HostFacts.NodeAddress("", isIpv6: DualStack.HasIpv6(a))))
        {
            kept["node-ip"] = own; // multi-homed: only this address reaches the other servers
        }

        state.Write(layout, kept);
        File.Delete(layout.PkiFile(NodeCertificates.Client + ".crt")); // the API servers refuse one from before a removal
        _ = new ClusterPki(layout, time).Ensure(node.NodeName, own, Cidr.Address(cluster.Settings.ServiceCidr, 1));
        using ClusterClient client = new(layout, "ca", "super-admin", invitation.Server.Port, invitation.Server.Host);
        string network = cluster.Settings.ClusterCidr;
        bool lacksIpam = state.Flags.Values.SelectMany(static v => v.Split('\n', '=', ','))
            .Any(static item => item is "-nodeipam" or "-node-ipam-controller");
        await NodeRange.TakeAsync(client, layout, node.NodeName, (lacksIpam ? Cidr.FirstNodeRange(network) : null, network), _polling,
            stopping);
        ClusterOptions options = new() { DataDir = layout.DataDir, NodeName = node.NodeName };
        await new OperationRunner(options with { EtcdPort = state.PortOf("etcd-port", options.EtcdPort) }, time, say)
        {
            Member = static () => MemberState.Stopped,
            PeerUrl = () => "https://" + DualStack.WithPort(own, state.PortOf("etcd-peer-port", options.EtcdPeerPort)),
        }.RunAsync(new Lifecycle.Joining(state.Servers, state.Epoch), stopping);

        // Delete the certificate request, because its annotation holds the encrypted keys.
        _ = await client.TryDeleteAsync("/apis/certificates.k8s.io/v1/certificatesigningrequests/" + name, stopping);
        File.Delete(KeyFile);
        return own;
    }

    private string KeyFile => layout.ConfFile("join.key");

    private ECDsa Key()
    {
        ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        if (File.Exists(KeyFile))
        {
            key.ImportFromPem(File.ReadAllText(KeyFile));
        }
        else
        {
            PrivateFile.Write(KeyFile, Encoding.ASCII.GetBytes(key.ExportPkcs8PrivateKeyPem() + "\n"));
        }

        return key;
    }

    private async Task<ClusterState> AskAsync(ClusterFacts cluster, ECDsa key, string name, CancellationToken stopping)
    {
        using KubeClient guest = new(
            new RestConfig { Server = new Uri(cluster.Server), Authorities = JoinedFile.Authorities(cluster.AuthorityPem),
                BearerToken = invitation.Token }, time);
        string? box = null;
        await _polling.UntilAsync($"no server has answered the request {name}",
            "is the cluster healthy? kapell status, on a server, shows it. Then run the same command again", async () =>
        {
            if (await guest.FindAsync(Resources.CertificateSigningRequests, new ObjectKey("", name), stopping) is not { } request)
            {
                await RequestAsync(guest, key, name, stopping);
                return "";
            }

            if (request.Status.Items("conditions")
                .FirstOrDefault(static c => c.Text("type") == "Denied") is { ValueKind: JsonValueKind.Object } no)
            {
                throw new UpException($"the cluster refuses this machine as a server: {no.Text("message")}",
                    "run kapell invite --control-plane on a server, and use the command that it prints; if you did not use this one, "
                        + "somebody else did: kapell status lists the servers");
            }

            return request.Annotations.TryGetValue(ServerInvitation.Sealed, out box) ? null : "";
        }, stopping);
        return ServerInvitation.Open(box!, key, name);
    }

    private async Task RequestAsync(KubeClient guest, ECDsa key, string name, CancellationToken stopping)
    {
        CertificateRequest sheet = new(new X500DistinguishedName("CN=" + node.NodeName), key, HashAlgorithmName.SHA256);
        JsonObject request = new()
        {
            ["apiVersion"] = "certificates.k8s.io/v1", ["kind"] = "CertificateSigningRequest",
            ["metadata"] = new JsonObject { ["name"] = name },
            ["spec"] = new JsonObject
            {
                ["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(sheet.CreateSigningRequestPem())),
                ["signerName"] = ServerInvitation.Signer, ["usages"] = new JsonArray("key agreement"),
            },
        };
        await guest.CreateAsync(Resources.CertificateSigningRequests, "", request, stopping);
    }
}
