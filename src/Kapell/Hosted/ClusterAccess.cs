using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Client.Operators;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Objects;
using Kapell.Core.Tokens;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using static Kapell.Cli.Hosted.ClusterNamespace;

namespace Kapell.Cli.Hosted;

/// <summary><c>kapell cluster kubeconfig</c>, <c>rotate</c> and <c>invite</c>.</summary>
internal sealed class ClusterAccess(ClusterNamespace space, TimeProvider time, TextWriter output)
{
    public const string NoRole = "none";
    private const string Rbac = "rbac.authorization.k8s.io", GenerationField = "credentialsGeneration";

    /// <summary>A generation counts the seconds since this time, which fit the field's 32 bits until 2094.</summary>
    private static readonly DateTimeOffset GenerationEpoch = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    public async Task PrintKubeconfigAsync(string name) => output.Write(await KubeconfigAsync(await space.GetAsync(name)));

    /// <summary>Prints a person's kubeconfig. The role comes with a group in its certificate, and so expires with it.</summary>
    public async Task IssueAsync(string name, string user, string role, TimeSpan life)
    {
        if (user.Length is 0 or > 64 || !char.IsAsciiLetterOrDigit(user[0])
            || !user.All(c => char.IsAsciiLetterOrDigit(c) || "@._-".Contains(c)))
        {
            throw new FlagException("--user needs up to 64 letters, digits and @._-");
        }

        if (life > TimeSpan.FromDays(365))
        {
            throw new FlagException("--ttl must be at most a year");
        }

        HostedCluster cluster = await space.GetAsync(name);
        using KubeClient hosted = await ConnectAsync(cluster);
        TenantKeys keys = await space.KeysOfAsync(cluster.Volume);
        string[] groups = role == NoRole ? [] : [await BindAsync(hosted, role)];
        KeyIssuer issuer = new(time) { User = user, Groups = groups, Life = life };

        // The status goes into the file as text, so only a host name is taken from it.
        string dnsName = cluster.Object.Status.Text("dnsName");
        output.Write(issuer.Kubeconfig(cluster, keys, hosted.Config.Server, Names.IsDns1123Subdomain(dnsName).Count == 0 ? dnsName : ""));
    }

    public async Task RotateAsync(string name)
    {
        HostedCluster cluster = await space.GetAsync(name);
        long last = Math.Max(cluster.Object.Spec.Long(GenerationField), cluster.Object.Status.Long(GenerationField));

        // After a restore, a counter would repeat a generation, and so admit its revoked kubeconfigs again.
        long next = Math.Max(last + 1, (long)(time.GetUtcNow() - GenerationEpoch).TotalSeconds);
        JsonObject patch = new() { ["spec"] = new JsonObject { [GenerationField] = next } };
        await space.Client.MergeAsync(HostedCluster.Resource, cluster.Object.Key, patch, default);
        await space.UntilAsync($"cluster {name} still accepts its old kubeconfigs", space.Describe(name), async () =>
        {
            cluster = await space.GetAsync(name);
            bool isCurrent = cluster.Object.Status.Items("conditions").All(c => c.Long("observedGeneration") == cluster.Object.Generation);
            if (isCurrent && MessageOf(cluster, "Degraded").Contains(RestartCheck.NotRevoked, StringComparison.Ordinal))
            {
                throw new UpException(MessageOf(cluster, "Degraded"), "undo the refused edit; the manager then completes the rotation");
            }

            return cluster.Object.Status.Long(GenerationField) >= next ? null : $"{MessageOf(cluster)} {MessageOf(cluster, "Degraded")}";
        });
        output.WriteLine(ClusterHints.Address($"all kubeconfigs of cluster {name} are revoked\n"
            + "  tokens and certificates that were made with them stay valid; a fork has new keys\n"
            + $"  next: kapell cluster kubeconfig {name}{space.Flag} >{name}.yaml"));
    }

    public async Task InviteAsync(string name, TimeSpan life)
    {
        using KubeClient hosted = await ConnectAsync(await space.GetAsync(name));
        BootstrapToken token = Invitation.NewToken();
        JsonObject secret = Invitation.SecretOf(token, time.GetUtcNow() + life, false);
        await hosted.CreateAsync(Resources.Secrets, BootstrapToken.Namespace, secret, default);
        await space.UntilAsync($"cluster {name} does not accept the new token", space.Describe(name), async () =>
            ClusterInfo.IsSigned(await hosted.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, default), token) == true ? null : "");
        RestConfig config = hosted.Config;
        output.WriteLine($"kapell join https://{config.Server.Host}:{config.Server.Port} --server-name {config.TlsServerName} --token "
            + $"{token.Id}.{token.Secret} --ca-hash {AuthorityHash.Of(config.Authorities![0])}");
    }

    /// <returns>The group that has the role.</returns>
    private static async Task<string> BindAsync(KubeClient hosted, string role)
    {
        string group = "kapell:role:" + role;
        JsonObject binding = new()
        {
            ["apiVersion"] = Resources.ClusterRoleBindings.ApiVersion,
            ["kind"] = "ClusterRoleBinding",
            ["metadata"] = new JsonObject { ["name"] = group },
            ["roleRef"] = new JsonObject { ["apiGroup"] = Rbac, ["kind"] = "ClusterRole", ["name"] = role },
            ["subjects"] = new JsonArray(new JsonObject { ["apiGroup"] = Rbac, ["kind"] = "Group", ["name"] = group }),
        };
        await hosted.ApplyAsync(Resources.ClusterRoleBindings, binding, "kapell-cluster");
        return group;
    }

    /// <summary>Takes only the certificates from the Secret: its editors must not make this machine run a command or read a file.</summary>
    private async Task<KubeClient> ConnectAsync(HostedCluster cluster)
    {
        JsonElement file = KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(await KubeconfigAsync(cluster)), out _)!).Root;
        string Pem(string list, string field) =>
            Encoding.ASCII.GetString(GoBase64.Decode(file.Items(list + "s").FirstOrDefault().Get(list).Text(field)));
        RestConfig config = new()
        {
            Server = new Uri(cluster.Object.Status.Text("endpoint")),
            TlsServerName = cluster.ServerName,
            Authorities = JoinedFile.Authorities(Pem("cluster", "certificate-authority-data")),
            ClientCertificate = TlsCertificate.FromPem(Pem("user", "client-certificate-data"), Pem("user", "client-key-data")),
        };
        return new KubeClient(config, time);
    }

    private async Task<string> KubeconfigAsync(HostedCluster cluster)
    {
        if (await space.FindSecretAsync(HostedCluster.KubeconfigOf(cluster.Name)) is not { } secret || !cluster.Owns(secret))
        {
            throw new UpException($"cluster {cluster.Name} has no kubeconfig yet: {MessageOf(cluster)}",
                $"kapell cluster list{space.Flag}");
        }

        return TenantKeys.EntryOf(secret, HostedCluster.KubeconfigKey);
    }
}
