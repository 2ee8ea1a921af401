using System.Net;
using System.Numerics;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage;
using Kapell.Client;
using Kapell.Core.Certificates;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Server;

/// <summary>Creates the objects that every cluster has: four namespaces and the <c>kubernetes</c> service with its endpoints.</summary>
/// <remarks>Kubernetes: pkg/controlplane/controller</remarks>
/// <param name="servers">The live API servers. Null: the endpoints are managed externally.</param>
internal sealed class Bootstrap(ServerContext context, StoreMirror mirror, ServerAddresses? servers)
{
    private static readonly string[] Namespaces = ["kube-system", "default", "kube-public", "kube-node-lease"];
    private const string TokenTracking = "kube-apiserver-legacy-service-account-token-tracking";
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10), PeriodWithoutLease = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan FarewellMax = TimeSpan.FromSeconds(2);
    private (byte[] File, string[] Names)? _served;
    private bool _trustsCache; // only in the periodic rounds, where a stale cache delays a repair by one period

    public async Task EnsureAsync(CancellationToken cancellation)
    {
        foreach (string name in Namespaces)
        {
            await EnsureAsync("", "namespaces", new ObjectKey("", name), () => new JsonObject
            {
                ["metadata"] = new JsonObject { ["name"] = name, ["labels"] = new JsonObject { ["kubernetes.io/metadata.name"] = name } },
                ["spec"] = new JsonObject { ["finalizers"] = new JsonArray("kubernetes") },
                ["status"] = new JsonObject { ["phase"] = "Active" },
            }, null, cancellation);
        }

        await EnsureServiceAsync(cancellation);

        // Upstream's controller manager deletes unused legacy token secrets a year after the "since" date.
        // Kubernetes: pkg/controlplane/controller/legacytokentracking
        await EnsureAsync("", "configmaps", new ObjectKey("kube-system", TokenTracking), () => new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = TokenTracking, ["namespace"] = "kube-system" },
            ["data"] = new JsonObject { ["since"] = context.Time.GetUtcNow().ToString("yyyy-MM-dd",
                System.Globalization.CultureInfo.InvariantCulture) },
        }, null, cancellation);
        if (AuthenticationConfigMap.Data(context.Options) is { Count: > 0 } data)
        {
            await EnsureAsync("", "configmaps", new ObjectKey("kube-system", AuthenticationConfigMap.Name), () => new JsonObject
            {
                ["metadata"] = new JsonObject { ["name"] = AuthenticationConfigMap.Name, ["namespace"] = "kube-system" },
            }, map => map["data"] = data.DeepClone(), cancellation);
        }

        if (context.Options.TlsCertFile.Length > 0)
        {
            string[] names = ReadServedNames();
            await EnsureAsync("", "configmaps", ServedNames.Key, static () => new JsonObject
            {
                ["metadata"] = new JsonObject { ["name"] = ServedNames.Key.Name, ["namespace"] = ServedNames.Key.Namespace },
            }, map => NoteServed(map, names), cancellation);
        }
    }

    /// <summary>
    /// A server behind tunnels is a pod of another cluster, and its clients know it by name. Its address later goes to another pod, perhaps
    /// one of its own nodes, which would then never get a certificate. The approver finds the present addresses among the endpoints.
    /// </summary>
    private void NoteServed(JsonObject map, string[] names)
    {
        if (context.Options.UsesOnlyTunnels)
        {
            names = [.. ServedNames.Of(KubeObject.From(map)).Concat(names).Where(static name => !IPAddress.TryParse(name, out _))];
            map.Remove("data");
        }

        ServedNames.Add(map, names);
    }

    private string[] ReadServedNames()
    {
        byte[] file = File.ReadAllBytes(context.Options.TlsCertFile);
        if (_served is not { } known || !file.AsSpan().SequenceEqual(known.File))
        {
            using X509Certificate2 own = X509CertificateLoader.LoadCertificate(file);
            _served = known = (file, [.. NamesOf(own)]);
        }

        return known.Names;
    }

    private static IEnumerable<string> NamesOf(X509Certificate2 certificate) =>
        certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>()
        .SelectMany(static e => e.EnumerateDnsNames().Concat(e.EnumerateIPAddresses().Select(static a => a.ToString())));

    public async Task KeepAsync(CancellationToken stopping)
    {
        _trustsCache = true;
        while (true)
        {
            await context.Time.DelayAsync(context.Options.IsOnlyServer ? PeriodWithoutLease : Period, stopping);
            try
            {
                await EnsureAsync(stopping);
            }
            catch (Exception e) when (e is StatusException or EtcdException)
            {
                HttpLog.HookFailed(context.Logs.CreateLogger("Kapell.ApiServer"), "bootstrap-controller", e.Message);
            }
        }
    }

    /// <summary>Removes this server from the endpoints of <c>kubernetes</c>. The last server stays listed, as upstream.</summary>
    public async Task LeaveAsync()
    {
        if (servers is null || context.Options.IsOnlyServer)
        {
            return;
        }

        _trustsCache = false;
        using CancellationTokenSource limit = new(FarewellMax, context.Time);
        try
        {
            if (await servers.LeaveAsync(limit.Token) is { Count: > 0 } others)
            {
                await EnsureEndpointsAsync(others, limit.Token);
            }
        }
        catch (Exception e) when (e is EtcdException or StatusException or OperationCanceledException)
        {
            // etcd may be stopping too. The lease then expires, and another server removes the address.
            HttpLog.HookFailed(context.Logs.CreateLogger("Kapell.ApiServer"), "bootstrap-controller", e.Message);
        }
    }

    /// <summary>The first usable address of the service range, which is the cluster IP of the <c>kubernetes</c> service.</summary>
    internal static string FirstAddress(string cidr)
    {
        IPNetwork network = IPNetwork.Parse(cidr.Split(',')[0]);
        byte[] bytes = network.BaseAddress.GetAddressBytes();
        BigInteger number = new BigInteger(bytes, isUnsigned: true, isBigEndian: true) + 1;
        byte[] next = number.ToByteArray(isUnsigned: true, isBigEndian: true);
        byte[] padded = new byte[bytes.Length];
        next.CopyTo(padded, bytes.Length - next.Length);
        return new IPAddress(padded).ToString();
    }

    private async Task EnsureServiceAsync(CancellationToken cancellation)
    {
        ServerOptions options = context.Options;
        ObjectKey key = new("default", "kubernetes");
        string ip = FirstAddress(options.ServiceClusterIpRange);
        await EnsureAsync("", "services", key, () => new JsonObject
        {
            ["metadata"] = Metadata(new JsonObject { ["component"] = "apiserver", ["provider"] = "kubernetes" }),
            ["spec"] = new JsonObject
            {
                ["clusterIP"] = ip, ["clusterIPs"] = new JsonArray(ip), ["type"] = "ClusterIP", ["sessionAffinity"] = "None",
                ["ipFamilies"] = new JsonArray(ip.Contains(':', StringComparison.Ordinal) ? "IPv6" : "IPv4"),
                ["ipFamilyPolicy"] = "SingleStack",
                ["internalTrafficPolicy"] = "Cluster",
                ["ports"] = new JsonArray((JsonNode)new JsonObject
                {
                    ["name"] = "https", ["protocol"] = "TCP", ["port"] = 443L, ["targetPort"] = (long)options.SecurePort,
                }),
            },
            ["status"] = new JsonObject { ["loadBalancer"] = new JsonObject() },
        }, null, cancellation);
        if (servers is not null)
        {
            await EnsureEndpointsAsync(options.IsOnlyServer ? [options.AdvertiseAddress] : await servers.RenewAsync(cancellation),
                cancellation);
        }
    }

    private async Task EnsureEndpointsAsync(IReadOnlyList<string> addresses, CancellationToken cancellation)
    {
        ObjectKey key = new("default", "kubernetes");
        JsonObject Port() => new() { ["name"] = "https", ["port"] = (long)context.Options.SecurePort, ["protocol"] = "TCP" };
        await EnsureAsync("", "endpoints", key, () => new JsonObject
        {
            ["metadata"] = Metadata(new JsonObject { ["endpointslice.kubernetes.io/skip-mirror"] = "true" }),
        }, e => e["subsets"] = new JsonArray((JsonNode)new JsonObject
        {
            ["addresses"] = new JsonArray([.. addresses.Select(static a => (JsonNode)new JsonObject { ["ip"] = a })]),
            ["ports"] = new JsonArray((JsonNode)Port()),
        }), cancellation);
        await EnsureAsync("discovery.k8s.io", "endpointslices", key, () => new JsonObject
        {
            ["metadata"] = Metadata(new JsonObject { ["kubernetes.io/service-name"] = "kubernetes" }),
            ["addressType"] = addresses[0].Contains(':', StringComparison.Ordinal) ? "IPv6" : "IPv4",
        }, e =>
        {
            e["endpoints"] = new JsonArray([.. addresses.Select(static a =>
                (JsonNode)new JsonObject { ["addresses"] = new JsonArray(a), ["conditions"] = new JsonObject { ["ready"] = true } })]);
            e["ports"] = new JsonArray((JsonNode)Port());
        }, cancellation);
    }

    private static JsonObject Metadata(JsonObject labels) =>
        new() { ["name"] = "kubernetes", ["namespace"] = "default", ["labels"] = labels };

    /// <summary>Creates the object if it is missing. <paramref name="keep"/>, if given, also corrects an existing object.</summary>
    private async Task EnsureAsync(
        string group, string plural, ObjectKey key, Func<JsonObject> make, Action<JsonObject>? keep, CancellationToken cancellation)
    {
        if (context.Resources.Find(group, plural) is not { } definition)
        {
            return;
        }

        JsonObject Corrected(JsonObject current)
        {
            keep?.Invoke(current);
            definition.Default?.Invoke(current);
            return current;
        }

        if (_trustsCache && mirror.For(definition).Get(key.ToString())?.ViewFor(definition) is { } cached
            && (keep is null || JsonNode.DeepEquals(Corrected(cached.ToNode()), cached.ToNode())))
        {
            return;
        }

        try
        {
            if (await context.Store.GetAsync(definition, key, cancellation) is null)
            {
                await context.Store.CreateAsync(definition, Corrected(make()), cancellation);
            }
            else if (keep is not null)
            {
                await context.Store.UpdateAsync(definition, key, null, Corrected, cancellation);
            }
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // All API servers race to create the same object.
        }
        catch (StatusException e) when (e.Status.Reason == EtcdStorage.ReadError)
        {
            // The object can be deleted only after the start. A later round then creates it.
            HttpLog.HookFailed(context.Logs.CreateLogger("Kapell.ApiServer"), "bootstrap-controller", e.Message);
        }
    }
}
