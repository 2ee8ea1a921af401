using System.Security.Cryptography;
using System.Text;
using Kapell.Kubelet;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class StaticPodFolderTests : IDisposable
{
    private readonly ScratchFolder _folder = new();
    private readonly TestLog _log = new();

    private KubeletOptions Options => new()
    {
        NodeName = "n1", NodeIps = [], RootDir = _folder.Path, PodLogsDir = "", RuntimeEndpoint = "", StaticPodDir = _folder["m"],
    };

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_pod_keeps_the_hash_of_its_first_file_as_UID_until_the_decoded_pod_changes()
    {
        StaticPodFolder pods = new(Options, _log);
        _folder.Write("m/web.yaml", Manifest());
        Assert.Equal([HashOf(Manifest())], pods.Read().Keys);

        _folder.Write("m/web.yaml", "\uFEFF# looked at\r\n" + Manifest(spec: "restartPolicy: Always"));
        Assert.Equal([HashOf(Manifest())], pods.Read().Keys);
        Assert.Equal([HashOf(Manifest())], new StaticPodFolder(Options, _log).Read().Keys);

        _folder.Write("m/web.yaml", Manifest(image: "b"));
        Assert.Equal([HashOf(Manifest(image: "b"))], pods.Read().Keys);
        Assert.Empty(_log.Lines);
    }

    [Fact]
    public void A_file_without_an_ending_is_read_and_its_pod_gets_the_defaults()
    {
        _folder.Write("m/web", Manifest("resources: {limits: {memory: 64Mi}}"));
        _folder.Write("m/.web.swp", "junk");
        Pod pod = Assert.Single(new StaticPodFolder(Options, _log).Read().Values).ToPod("u", default);
        Assert.Equal(("default/web-n1", true), (pod.Object.Key.ToString(), pod.IsStatic));
        Assert.Equal("64Mi", pod.Containers[0].Json.Get("resources", "requests").Text("memory"));
        Assert.Empty(_log.Lines);
    }

    [Theory]
    [InlineData("web-backup.yaml")]
    [InlineData("web_old.yaml")]
    [InlineData("web.yaml.bak")]
    [InlineData("web~")]
    public void Of_two_files_for_one_name_the_original_runs_and_the_copy_is_logged_once(string copy)
    {
        _folder.Write("m/web.yaml", Manifest());
        _folder.Write("m/" + copy, Manifest(image: "old"));
        StaticPodFolder pods = new(Options, _log);
        pods.Read();
        Assert.Equal([HashOf(Manifest())], pods.Read().Keys);
        Assert.Contains(copy + ": ignored", Assert.Single(_log.Lines));
    }

    [Theory]
    [InlineData("resources: {limits: {memory: 64MB}}", "", "quantities must match")]
    [InlineData("securityContext: {runAsNonRoot: 'true'}", "", "runAsNonRoot")]
    [InlineData("", "restartPolicy: Sometimes", "line 6: spec.restartPolicy: Unsupported value")]
    [InlineData("envFrom: [{secretRef: {name: s}}]", "", "line 5: spec.containers[0].envFrom[0].secretRef: Forbidden")]
    [InlineData("", "serviceAccount: a", "may not reference API objects")]
    public void An_invalid_pod_does_not_run_unless_an_earlier_release_started_it(string container, string spec, string fault)
    {
        string manifest = Manifest(container, spec);
        _folder.Write("m/web.yaml", manifest);
        Assert.Empty(new StaticPodFolder(Options, _log).Read());
        Assert.Contains(fault, Assert.Single(_log.Lines));

        Directory.CreateDirectory(Options.PodDir(HashOf(manifest)));
        Assert.Equal([HashOf(manifest)], new StaticPodFolder(Options, _log).Read().Keys);
    }

    [Theory]
    [InlineData("web.yaml.disabled")]
    [InlineData("web.json~")]
    public void A_manifest_that_was_renamed_to_switch_it_off_does_not_run(string name)
    {
        _folder.Write("m/" + name, Manifest());
        Assert.Empty(new StaticPodFolder(Options, _log).Read());
        Assert.Contains("rename it", Assert.Single(_log.Lines));
    }

    [Fact]
    public void Files_that_are_no_pods_do_not_stop_the_others()
    {
        _folder.Write("m/web.yaml", Manifest());
        _folder.Write("m/deployment.yaml", Manifest(image: "b").Replace("kind: Pod", "kind: Deployment", StringComparison.Ordinal));
        _folder.Write("m/README", "The pods of this node.");
        File.CreateSymbolicLink(_folder["m/endless"], "/dev/zero");
        File.CreateSymbolicLink(_folder["m/dangling"], _folder["none"]);
        Assert.Equal([HashOf(Manifest())], new StaticPodFolder(Options, _log).Read().Keys);
        Assert.Equal(4, _log.Lines.Count);
    }

    private static string Manifest(string container = "", string spec = "", string image = "a") =>
        $"apiVersion: v1\nkind: Pod\nmetadata: {{name: web}}\nspec:\n  containers: [{{name: a, image: {image}, {container}}}]\n  {spec}\n";

    private static string HashOf(string file) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(file)))[..32];
}
