using Kapell.Base;
using Kapell.Component.Settings;
using Xunit;

namespace Kapell.Kube.Tests.Components;

public sealed class SettingsFileTests : IDisposable
{
    private readonly string _file = Path.GetTempFileName();
    private readonly FlagSet _flags = new("kapell test", "");
    private readonly FlagValue<string> _range, _mode;
    private readonly FlagValue<IReadOnlyList<string>> _addresses;
    private readonly FlagValue<bool> _all;

    public SettingsFileTests()
    {
        _range = _flags.String("cluster-cidr", "", "");
        _mode = _flags.String("proxy-mode", "nftables", "");
        _addresses = _flags.List("addresses", [], "");
        _all = _flags.Bool("masquerade-all", false, "");
    }

    public void Dispose() => File.Delete(_file);

    [Fact]
    public void Each_field_sets_its_flag_unless_the_command_line_has_it()
    {
        _flags.Parse(["--proxy-mode=mine"]);
        Read("""
            apiVersion: example.com/v1
            kind: Settings
            clusterCIDR: 10.0.0.0/8
            mode: theirs
            nodePortAddresses: [192.0.2.0/24, 198.51.100.0/24]
            nftables: {masqueradeAll: true, syncPeriod: 0s, minSyncPeriod: 30s}
            ipvs: {scheduler: rr}
            winkernel: {networkName: ""}
            later: null
            """);
        Assert.Equal(("10.0.0.0/8", "mine", "192.0.2.0/24 198.51.100.0/24", true),
            (_range.Value, _mode.Value, string.Join(' ', _addresses.Value), _all.Value));
    }

    [Theory]
    [InlineData("apiVersion: example.com/v1\nkind: Other", "line 2: kind: must be Settings of example.com/v1")]
    [InlineData("apiVersion: example.com/v1\nkind: Settings\nnftables: {unknown: 3}",
        "line 3: nftables.unknown: not served by this version; next: take the field out, or see --help for what there is")]
    [InlineData("apiVersion: example.com/v1\nkind: Settings\nprofiling: true",
        "line 3: profiling: not served by this version; next: take the field out, or see --help for what there is")]
    [InlineData("apiVersion: example.com/v1\nkind: Settings\nnftables: {masqueradeAll: maybe}",
        "line 3: nftables.masqueradeAll: must be true or false")]
    [InlineData("apiVersion: example.com/v1\nkind: Settings\nnodePortAddresses: {}", "line 3: nodePortAddresses: must be a list")]
    [InlineData("a: [", "line ")]
    [InlineData("- a", "must be an object, not a list")]
    public void Invalid_settings_are_refused_with_the_reason(string text, string message)
    {
        FlagException e = Assert.Throws<FlagException>(() => Read(text));
        Assert.StartsWith($"--config {_file}: {message}", e.Message, StringComparison.Ordinal);
    }

    private void Read(string text)
    {
        File.WriteAllText(_file, text);
        new SettingsFile("example.com/v1", "Settings", new Dictionary<string, string>
        {
            ["clusterCIDR"] = "cluster-cidr", ["mode"] = "proxy-mode", ["nodePortAddresses"] = "addresses",
            ["nftables.masqueradeAll"] = "masquerade-all",
        }, new Dictionary<string, string> { ["ipvs.*"] = "*", ["nftables.minSyncPeriod"] = "*", ["profiling"] = "false" }).Read(_file,
            _flags);
    }
}
