using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Kubelet;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

/// <summary>Service account tokens in volumes.</summary>
public sealed class TokenTests
{
    private readonly SteppedClock _clock = new();
    private readonly TestObjects _objects = new();

    [Theory]
    [InlineData("""{}""", "{}", 0x1A4, null)]
    [InlineData("""{"runAsUser":7}""", "{}", 0x180, 7)]
    [InlineData("""{"runAsUser":7}""", """{"runAsUser":8}""", 0x1A4, null)]
    [InlineData("""{}""", """{"runAsUser":8}""", 0x1A4, null)]
    [InlineData("""{"fsGroup":9}""", "{}", 0x180, null)]
    public async Task The_file_belongs_to_the_one_user_of_all_containers(string pod, string second, int mode, int? user)
    {
        VolumePayloads payloads = new(_objects, Cache(), new TrustBundles(null, TimeProvider.System),
            new PodCertificates(null, "n", new Kapell.Kubelet.Runtime.KubeletEvents(null, "n", new TestLog()), TimeProvider.System),
            new KubeletOptions { NodeName = "n", RootDir = "", PodLogsDir = "", RuntimeEndpoint = "" }, _ => 0);
        Pod source = PodFixtures.Pod(
            $$"""{"securityContext":{{pod}},"containers":[{"name":"a"},{"name":"b","securityContext":{{second}}}]}""");
        JsonElement volume = JsonElement.Parse("""{"projected":{"sources":[{"serviceAccountToken":{"path":"token"}}]}}""");
        PayloadFile file = (await payloads.BuildAsync(source, volume, payloads.Begin(source), [],
            TestContext.Current.CancellationToken))["token"];
        Assert.Equal("token", Encoding.UTF8.GetString(file.Data));
        Assert.Equal(((UnixFileMode)mode, user), (file.Mode, file.User));
    }

    [Fact]
    public async Task An_old_token_is_kept_while_it_is_valid_and_cannot_be_renewed()
    {
        TokenCache cache = Cache();
        Pod pod = PodFixtures.Simple();
        int asked = 0;
        _objects.Token = _ => new JsonObject { ["status"] = new JsonObject { ["token"] = "t" + ++asked,
            ["expirationTimestamp"] = _clock.GetUtcNow().AddHours(1).ToString("O") } };
        Task<string> Get() => cache.GetAsync(pod, "", 3600, TestContext.Current.CancellationToken);
        Assert.Equal("t1", await Get());
        _clock.Advance(TimeSpan.FromMinutes(47));
        Assert.Equal("t1", await Get());
        Func<JsonObject, JsonObject> good = _objects.Token;
        _objects.Token = _ => throw new StatusException(Status.ServiceUnavailable("away"));
        _clock.Advance(TimeSpan.FromMinutes(10));
        Assert.Equal("t1", await Get());
        _clock.Advance(TimeSpan.FromMinutes(4));
        Assert.Contains("away", (await Assert.ThrowsAsync<VolumeException>(Get)).Message, StringComparison.Ordinal);
        _objects.Token = good;
        Assert.Equal("t2", await Get());
    }

    private TokenCache Cache() => new(_objects, TestObjects.NoSavedTokens, _clock, new TestLog());
}
