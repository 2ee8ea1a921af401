using Kapell.Kubelet;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Shutdown;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Tests credential providers and calls of systemd's tools, with shell scripts as fakes.</summary>
public sealed class HostProgramTests : IDisposable
{
    private const string Version = "credentialprovider.kubelet.k8s.io/v1";
    private readonly ScratchFolder _folder = new();
    private readonly FakeTimeProvider _clock = new();
    private readonly TestLog _log = new();

    private HostPrograms Programs => new(_folder.Path);

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("Image", 2)]
    [InlineData("Registry", 1)]
    public async Task A_provider_is_asked_for_matching_images_and_its_answer_is_cached(string scope, int calls)
    {
        CredentialProviders providers = await ProvidersAsync($$"""
            cat >> calls
            echo '{"apiVersion":"{{Version}}","kind":"CredentialProviderResponse","cacheKeyType":"{{scope}}",
                   "auth":{"*.example.com":{"username":"'$1'","password":"'$SECRET'"} } }'
            """);
        Assert.Empty(await providers.LookupAsync("example.org/a", default));
        foreach (string image in (string[])["r.example.com/a:1", "r.example.com/a:2", "r.example.com/b"])
        {
            Assert.Equal([("ann", "s3")], (await providers.LookupAsync(image, default)).Select(static a => (a.Username, a.Password)));
        }

        Assert.Equal(calls, Calls().Length);
        Assert.Equal($$"""{"apiVersion":"{{Version}}","kind":"CredentialProviderRequest","image":"r.example.com/a"}""", Calls()[0]);
        _clock.Advance(TimeSpan.FromMinutes(1));
        await providers.LookupAsync("r.example.com/a", default);
        Assert.Equal(calls + 1, Calls().Length);
    }

    [Theory]
    [InlineData("echo expired >&2; exit 3", "cloud exited with code 3: expired")]
    [InlineData("echo secret", "its answer is not JSON")]
    [InlineData("echo {}", "is not a CredentialProviderResponse")]
    public async Task A_provider_that_fails_gives_no_credentials(string script, string logged)
    {
        Assert.Empty(await (await ProvidersAsync(script)).LookupAsync("r.example.com/a", default));
        Assert.True(_log.Has(logged), string.Join('\n', _log.Lines));
    }

    [Fact]
    public void A_provider_without_its_program_fails_the_start() => Assert.Contains("there is no program \"cloud\"",
        Assert.Throws<KubeletStartException>(() => CredentialProviderConfig.Read(Config(), _folder.Path)).Message,
        StringComparison.Ordinal);

    [Fact]
    public async Task A_pod_gets_a_transient_slice_and_one_that_exists_gets_new_limits()
    {
        await _folder.ProgramAsync("busctl", """shift 4; echo "$*" >> calls; [ $1 != StartTransientUnit ] || mkdir made""");
        _folder.Write("cgroup/cgroup.controllers", "");
        SystemdSlices slices = new(CgroupPaths.Detect(_folder["cgroup"]), unified: true, Programs);
        slices.Ensure("/kubepods/burstable/pod1-2", new PodLimits(1024, 12_500, 4096));
        slices.Ensure("/kubepods/burstable/pod1-2", new PodLimits(2, 0, 0, 9));
        Assert.True(Directory.Exists(_folder["cgroup/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1_2.slice"]));
        Assert.True(slices.Remove("/kubepods/pod1-2") && slices.Remove("/kubepods/burstable/pod1-2"));

        Assert.Equal("StartTransientUnit ssa(sv)a(sa(sv)) kubepods-burstable-pod1_2.slice replace 7 CPUAccounting b true MemoryAccounting "
            + "b "
            + "true TasksAccounting b true CPUWeight t 39 CPUQuotaPerSecUSec t 130000 MemoryMax t 4096 TasksMax t 18446744073709551615 0",
            Calls()[0]);
        Assert.Matches("^SetUnitProperties .* TasksMax t 9$", Calls()[2]);
        Assert.Equal(["StopUnit ss kubepods-burstable-pod1_2.slice replace"], Calls()[3..]);
    }

    [Fact]
    public async Task The_inhibit_delay_of_logind_is_raised_and_its_shutdown_signals_are_received()
    {
        await _folder.ProgramAsync("systemctl", """echo "$*" >> calls""");
        await _folder.ProgramAsync("systemd-inhibit", """echo "$1 $2" >> calls; shift 4; exec "$@" """);
        await _folder.ProgramAsync("busctl", """
            [ $1 = monitor ] || exec echo t 5000000
            echo '{"member":"NameLost"}'
            echo '{"member":"PrepareForShutdown","payload":{"type":"b","data":[true]}}'
            echo '{"member":"PrepareForShutdown","payload":{"type":"b","data":[false]}}'
            """);
        Logind logind = new(Programs, _folder["logind"]);
        (await logind.DelayAsync(TimeSpan.FromSeconds(30), default)).Dispose();
        Assert.Equal("[Login]\nInhibitDelayMaxSec=30\n", await File.ReadAllTextAsync(_folder["logind/99-kubelet.conf"]));
        Assert.Equal(["kill --signal=HUP systemd-logind.service", "--what=shutdown --mode=delay"], Calls());
        Assert.Equal([true, false], await logind.ListenAsync(default).Take(2).ToListAsync());
    }

    private string[] Calls() => File.ReadAllLines(_folder["calls"]);

    private string Config() => _folder.Write("providers.yaml", $$"""
        apiVersion: kubelet.config.k8s.io/v1
        kind: CredentialProviderConfig
        providers:
        - {name: cloud, apiVersion: {{Version}}, matchImages: ["*.example.com"], defaultCacheDuration: 1m, args: [ann],
           env: [{name: SECRET, value: s3}]}
        """);

    private async Task<CredentialProviders> ProvidersAsync(string script)
    {
        await _folder.ProgramAsync("cloud", script);
        return new CredentialProviders(CredentialProviderConfig.Read(Config(), _folder.Path), Programs, _clock, _log);
    }
}
