using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Grpc.Core;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>
/// Prepares the data folder of a machine that was invited as a server: the cluster's keys and settings, a pod CIDR, and an etcd membership.
/// After that <c>kapell up</c> starts it like every other server. Running the same command again resumes an interrupted join.
/// </summary>
/// <param name="flags">This machine's flags, which are saved for later starts.</param>
/// <param name="address">This machine's address for the other servers; empty to use the source address towards them.</param>
internal sealed class ServerJoin(ClusterLayout layout, JoinRequest invitation, string nodeName, string address,
    IReadOnlyDictionary<string, string> flags, TimeProvider time)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan PatienceMax = TimeSpan.FromSeconds(60);

    /// <summary>True if the join is complete, so that <c>kapell up</c> can start a server on the folder.</summary>
    public static bool IsDone(ClusterLayout layout) => File.Exists(layout.ConfFile(MemberFiles.SeedName));

    /// <summary>True if a server has run on the folder and its store is gone, so that an invitation must join it anew.</summary>
    public static bool HasLostStore(ClusterLayout layout) =>
        File.Exists(layout.ConfFile(StartMarks.FileName)) && !Directory.Exists(layout.Etcd);

    /// <summary>Forgets what the folder says about a store that is gone. A cluster in its first epoch sends no epoch file.</summary>
    internal static void ForgetStore(ClusterLayout layout)
    {
        if (!Directory.Exists(layout.Etcd))
        {
            new MemberFiles(layout).ForgetFormer();
            foreach (string name in (string[])[MemberFiles.SeedName, "epoch", StartMarks.FileName])
            {
                File.Delete(layout.ConfFile(name));
            }
        }
    }

    /// <returns>The address of this machine that the other servers know.</returns>
    /// <exception cref="UpException">The invitation is invalid, or the cluster cannot add a server now.</exception>
    public async Task<string> RunAsync(CancellationToken stopping)
    {
        MachineCheck.Prepare(layout);
        ClusterFacts cluster = await ClusterFinder.FindAsync(invitation.Server, invitation.Token, invitation.AuthorityHash, time, stopping);
        string own = address.Length > 0 ? address : HostFacts.AddressTowards(invitation.Server);
        using ECDsa key = Key();
        string name = "kapell-server-" + Convert.ToHexStringLower(SHA256.HashData(key.ExportSubjectPublicKeyInfo()))[..16];
        ClusterState state = await AskAsync(cluster, key, name, stopping);
        Dictionary<string, string> kept = new(flags);
        if (own != HostFacts.NodeAddress(""))
        {
            kept["node-ip"] = own; // multi-homed: only this address reaches the other servers
        }

        ForgetStore(layout);
        state.Write(layout, kept);
        _ = new ClusterPki(layout, time).Ensure(nodeName, own, Cidr.Address(cluster.Settings.ServiceCidr, 1));
        using ClusterClient client = new(layout, "ca", "super-admin", invitation.Server.Port, invitation.Server.Host);
        await TakeRangeAsync(client, cluster.Settings.ClusterCidr, stopping);
        await JoinStoreAsync(state, own, stopping);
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
        try
        {
            await RequestAsync(guest, key, name, stopping);
            long began = time.GetTimestamp();
            while (time.GetElapsedTime(began) < PatienceMax)
            {
                KubeObject request = await guest.GetAsync(Resources.CertificateSigningRequests, new ObjectKey("", name), stopping);
                if (request.Annotations.TryGetValue(ServerInvitation.Sealed, out string? box))
                {
                    return ServerInvitation.Open(box, key, name);
                }

                if (request.Status.Items("conditions")
                    .FirstOrDefault(static c => c.Text("type") == "Denied") is { ValueKind: JsonValueKind.Object } no)
                {
                    throw new UpException($"the cluster refuses this machine as a server: {no.Text("message")}",
                        "run kapell invite --control-plane on a server, and use the command that it prints; if you did not use this one, "
                            + "somebody else did: kapell status lists the servers");
                }

                await time.DelayAsync(LookEvery, stopping);
            }
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException or CryptographicException
            or JsonException)
        {
            throw new UpException($"the cluster at {cluster.Server} gives this machine no keys: {e.GetBaseException().Message}",
                "run the same command again");
        }

        throw new UpException($"no server answered the request {name} in {PatienceMax.TotalSeconds:0} s",
            "is the cluster healthy? kapell status, on a server, shows it. Then run the same command again");
    }

    private async Task RequestAsync(KubeClient guest, ECDsa key, string name, CancellationToken stopping)
    {
        CertificateRequest sheet = new(new X500DistinguishedName("CN=" + nodeName), key, HashAlgorithmName.SHA256);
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
        try
        {
            await guest.CreateAsync(Resources.CertificateSigningRequests, "", request, stopping);
        }
        catch (StatusException e) when (e.Code == 409)
        {
            // An earlier, interrupted join has created the request.
        }
    }

    private async Task TakeRangeAsync(ClusterClient client, string network, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            (string? range, string why) = await NodeRange.EnsureAsync(client, nodeName, Cidr.FirstNodeRange(network), network, stopping);
            if (range is not null)
            {
                PrivateFile.WritePublic(layout.PodRangeFile, Encoding.ASCII.GetBytes(range + "\n"));
                return;
            }

            if (time.GetElapsedTime(began) > PatienceMax)
            {
                throw new UpException($"the cluster has not assigned a pod CIDR to this machine: {why.Trim()}",
                    "run the same command again");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    private async Task JoinStoreAsync(ClusterState state, string own, CancellationToken stopping)
    {
        int port = state.PortOf("etcd-port", new ClusterOptions { DataDir = "", NodeName = "" }.EtcdPort);
        int peer = state.PortOf("etcd-peer-port", new ClusterOptions { DataDir = "", NodeName = "" }.EtcdPeerPort);
        StoreMembers members = new(layout, port, time);
        long began = time.GetTimestamp();
        while (true)
        {
            try
            {
                await members.JoinAsync(nodeName, $"https://{own}:{peer}", members.Known, stopping);
                return;
            }
            catch (RpcException e) when (time.GetElapsedTime(began) > PatienceMax)
            {
                throw new UpException($"the store refuses to add a member: {e.Status.Detail}",
                    "are the ports 2379, 2380 and 6443 open between the servers? kapell status, on a server, shows whether the store has " +
                        "a quorum");
            }
            catch (RpcException) when (!stopping.IsCancellationRequested)
            {
                // etcd adds a member only after a quorum has been connected for some seconds, so a change just after another is retried.
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }
}
