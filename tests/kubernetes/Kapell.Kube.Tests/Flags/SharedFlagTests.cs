using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Component.Logging;
using Kapell.Component.Ports;
using Kapell.Component.Settings;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Flags;

/// <summary>Tests what all components share: flags without effect, the log format, the reported version and the z-pages.</summary>
public sealed class SharedFlagTests
{
    private readonly FlagSet _flags = new("program", "");

    [Fact]
    public void A_flag_without_effect_is_checked_and_named_only_when_it_differs_from_its_default()
    {
        _flags.NoEffect("period", TimeSpan.FromMinutes(1), "nothing is polled");
        _flags.Parse(["--period=60s"]);
        Assert.Empty(_flags.Notices);
        _flags.Parse(["--period=5s"]);
        Assert.Equal(["--period has no effect: nothing is polled"], _flags.Notices);
        Assert.Contains("No effect: nothing is polled. (default 1m0s)", _flags.Help(), StringComparison.Ordinal);
        Assert.Throws<FlagException>(() => _flags.Parse(["--period=soon"]));
    }

    [Fact]
    public void A_refused_flag_accepts_only_its_default()
    {
        _flags.Refused("look-up", true, "it is always done");
        _flags.Parse(["--look_up"]);
        Assert.Equal("--look-up=false is refused: it is always done",
            Assert.Throws<FlagException>(() => _flags.Parse(["--look-up=false"])).Message);
    }

    [Theory]
    [InlineData("--version=v1.34.3", "v1.34.3 34 34")]
    [InlineData("--version=v1.34.3-eks+1 --emulated-version=kube=1.33", "v1.34.3-eks+1 34 33")]
    [InlineData("--emulated-version=1.34", "v1.37.0+kapell 37 34")]
    [InlineData("--emulated-version=1.32", "v1.37.0+kapell 37 32")]
    [InlineData("--version=1.34", "--version: \"1.34\" is not a Kubernetes version; write it as v1.34.3")]
    [InlineData("--emulated-version=1.38", "--emulated-version: \"1.38\" must be one of 1.32 to 1.37")]
    public void Flags_choose_the_reported_version(string line, string expected)
    {
        CommonFlags common = new(_flags, isControlPlane: true);
        _flags.Parse(line.Split(' '));
        Assert.Null(common.Answer);
        string said = "";
        Exception? refusal = Record.Exception(
            () => said = $"{common.Version.GitVersion} {common.Version.Minor} {common.Version.EmulatedMinor}");
        Assert.Equal(expected, refusal?.Message ?? said);
    }

    [Fact]
    public void The_version_flag_alone_prints_the_version_and_does_not_consume_the_next_argument()
    {
        CommonFlags common = new(_flags, isControlPlane: false);
        _flags.Parse(["--version", "--v", "2"]);
        Assert.Equal("Kubernetes v1.37.0+kapell\n", common.Answer);
    }

    [Fact]
    public void Logging_flags_choose_level_format_and_streams()
    {
        LoggingFlags logging = new(_flags);
        _flags.Parse(["--v=3", "--log-json-split-stream"]);
        Assert.Equal(new LogSettings(LogLevel.Information), logging.Settings);
        _flags.Parse(["-v=4", "--logging-format=json"]);
        Assert.Equal(new LogSettings(LogLevel.Debug, IsJson: true, SplitsStream: true), logging.Settings);
    }

    [Fact]
    public void A_json_line_has_upstreams_keys_and_the_values_of_the_entry()
    {
        DateTimeOffset now = DateTimeOffset.UnixEpoch.AddMilliseconds(1500.25);
        KeyValuePair<string, object?>[] state = [new("NodeName", "a\n"), new("Count", 3), new("Msg", "x"), new("{OriginalFormat}", "")];
        Assert.Equal("""{"ts":1500.25,"logger":"part","msg":"done","v":0,"nodeName":"a\n","count":3}""",
            JsonLogLine.Of(now, LogLevel.Information, "part", "done", state, null));
        Assert.Equal("""{"ts":1500.25,"logger":"part","msg":"failed","err":"System.IO.IOException: full"}""",
            JsonLogLine.Of(now, LogLevel.Error, "part", "failed", 0, new IOException("full")));
    }

    [Fact]
    public void Pages_show_uptime_flags_and_configuration()
    {
        FakeTimeProvider time = new(new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero));
        _flags.Int("workers", 5, "");
        _flags.Duration("period", TimeSpan.Zero, "");
        _flags.Parse(["--period=90s"]);
        ComponentPages pages = new("kube-x", _flags, ReportedVersion.Parse("v1.34.3", ""), ["/metrics"], time)
        {
            Configuration = ("x", new JsonObject { ["a"] = 1 }),
        };
        time.Advance(new TimeSpan(26, 3, 9));
        string Body(string path, string accept = "*/*") => pages.Answer(path, accept)!.Value.Body;
        Assert.Contains("Started: Fri Jan 2 03:04:05 UTC 2026\nUp: 26 hr 03 min 09 sec\n", Body("/statusz"), StringComparison.Ordinal);
        Assert.EndsWith("Binary version: 1.34.3\nEmulation version: 1.34\nPaths: /configz /flagz /metrics /statusz\n", Body("/statusz"),
            StringComparison.Ordinal);
        Assert.EndsWith("\n\nperiod=1m30s\nworkers=5\n", Body("/flagz"), StringComparison.Ordinal);
        Assert.Equal("""{"x":{"a":1}}""", Body("/configz"));
        Assert.Equal("5", JsonNode.Parse(Body("/flagz", "application/json; as=Flagz; g=config.k8s.io"))!["flags"]!["workers"]!.ToString());
        Assert.Equal(93_789, (long)JsonNode.Parse(Body("/statusz", "text/html,application/json;as=Statusz"))!["uptimeSeconds"]!);
        Assert.Null(pages.Answer("/else", ""));
    }
}
