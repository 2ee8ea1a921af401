using System.Formats.Tar;
using System.Net;
using Kapell.ApiServer.Audit;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Base;
using Kapell.Client;
using Kapell.Consul;
using Kapell.Consul.Settings;
using Kapell.Fuzz.Inputs;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Machinery.Settings;
using Kapell.Network.Dns;
using Kapell.Scheduler.Configuration;
using static Kapell.Fuzz.Targets.ParserTarget;

namespace Kapell.Fuzz.Targets;

/// <summary>The settings that users write, and the archives of their volumes.</summary>
internal static class UserFileTargets
{
    public static FuzzTarget[] Settings() =>
    [
        OfText<KubeconfigException>("kubeconfig", static text => Kubeconfig.Parse(text, "/nonexistent", "f").ToRestConfig(), """
            current-context: a
            contexts: [{name: a, context: {cluster: a, user: a, namespace: b}}]
            clusters: [{name: a, cluster: {server: "https://localhost:1/c", insecure-skip-tls-verify: true}}]
            users: [{name: a, user: {token: d, as: e, as-groups: [f]}}]
            """),
        OfText<FlagException>("corefile", static text => new Corefile("f", static _ => []).Parse(text),
            ".:53 {\n kubernetes cluster.local {\n  ttl 30\n }\n forward . 10.0.0.1:53 # a\n cache 30\n}\nb:53 {\n forward . ::1\n}"),
        OfText<FlagException>("coredns-custom", static text => new CustomBlock(Directive.Parse("f", text)).Rewrite("a.b"), """
            rewrite continue name regex (.*)[.]b {1}.c answer auto
            rewrite name suffix .c .d
            template IN A d {
              match ^a
              answer "{{ .Name }} 60 IN A 10.0.0.1"
            }
            hosts {
              10.0.0.2 e.d
              fallthrough
            }
            forward . 10.0.0.3:53
            """),
        OfFile<SettingsException>("scheduler file", static input => SchedulerFile.Parse(input), """
            apiVersion: kubescheduler.config.k8s.io/v1
            kind: KubeSchedulerConfiguration
            leaderElection: {leaseDuration: 15s}
            profiles:
            - plugins: {score: {disabled: [{name: "*"}], enabled: [{name: NodeResourcesFit, weight: 2}]}}
              pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: MostAllocated, resources: [{name: cpu, weight: 1}]}}}]
            """),
        OfFile<FormatException>("authentication", static input => AuthenticationFile.Parse("f", input, []), """
            apiVersion: apiserver.config.k8s.io/v1
            kind: AuthenticationConfiguration
            jwt: [{issuer: {url: "https://localhost:1", audiences: [a]}, claimMappings: {username: {expression: claims.sub}}}]
            """),
        OfFile<FormatException>("encryption",
            static input => EncryptionRules.Parse("f", input, static _ => throw new FormatException()), """
            apiVersion: apiserver.config.k8s.io/v1
            kind: EncryptionConfiguration
            resources: [{resources: [secrets, "*.apps"], providers: [{aesgcm: {keys: [{name: a, secret: AAAAAAAAAAAAAAAAAAAAAA==}]}}]}]
            """),
        OfFile<FormatException>("audit policy", static input => AuditPolicy.Read(SettingsDocument.Parse("f", input), static _ => { }), """
            apiVersion: audit.k8s.io/v1
            kind: Policy
            rules: [{level: Metadata, omitStages: [Panic], resources: [{resources: [pods/*]}]}, {level: None, nonResourceURLs: [/a*]}]
            """),
        OfTry("consul address", Expands,
            """{{ GetPrivateInterfaces | include "network" "10.0.0.0/8" | exclude "name" "^lo" | limit 1 | attr "address" }}"""),
        OfText<FormatException>("consul join", static text => AutoJoin.Parse(text), "provider=aws tag_key=\"a b\" tag_value=c"),
    ];

    public static FuzzTarget[] Archives() =>
    [
        new ParserTarget("volume tree", static input => IsTree(TreeArchive.Read(new MemoryStream(input))), [Tree()]),
        new ParserTarget("volume tar", static input => IsTree(FromTar(input)), [Tar()]),
    ];

    private static bool Expands(string text)
    {
        try
        {
            AddressTemplate.Expand(text, static () => [new("eth0", IPAddress.Parse("10.0.0.1"), 24, IsUp: true, IsDefault: true)]);
            return true;
        }
        catch (Exception e) when (e is FormatException or ConsulException)
        {
            return false;
        }
    }

    private static IEnumerable<TreeEntry> FromTar(byte[] tar) => VolumeArchive.Read(new MemoryStream(tar), "v", isFromKubelet: false);

    private static bool IsTree(IEnumerable<TreeEntry> entries)
    {
        try
        {
            TreeArchive.Write(Stream.Null, entries, CancellationToken.None);
            return true;
        }
        catch (Exception e) when (TreeArchive.IsFault(e))
        {
            return false;
        }
    }

    private static byte[] Tree()
    {
        using MemoryStream tree = new();
        TreeArchive.Write(tree, FromTar(Tar()), CancellationToken.None);
        return tree.ToArray();
    }

    private static byte[] Tar()
    {
        using MemoryStream bytes = new();
        using (TarWriter tar = new(bytes, leaveOpen: true))
        {
            const string Root = "volumes/v";
            tar.WriteEntry(new PaxTarEntry(TarEntryType.Directory, Root));
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, Root + "/a") { DataStream = new MemoryStream([1, 2, 3]) });
            tar.WriteEntry(new PaxTarEntry(TarEntryType.SymbolicLink, Root + "/b") { LinkName = "a" });
        }

        return bytes.ToArray();
    }
}
