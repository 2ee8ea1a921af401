using System.Text;
using System.Text.Json.Nodes;
using Kapell.Consul;
using Kapell.Consul.Access;
using Kapell.Consul.Api;
using Kapell.Consul.Settings;
using Kapell.Consul.Text;
using Kapell.Fuzz.Inputs;

namespace Kapell.Fuzz.Targets;

/// <summary>Fuzzes the filter expressions of Consul's API.</summary>
internal sealed class FilterTarget() : FuzzTarget("consul filter")
{
    private static readonly JsonNode Item =
        JsonNode.Parse("""{"Node":{"Meta":{"a":"b"}},"Service":{"Tags":["t"],"Port":1},"Checks":[{"Status":"passing"}]}""")!;

    public override IReadOnlyList<byte[]> Corpus { get; } =
    [
        [.. """Node.Meta["a"] == `b` and not (t in Service.Tags or Service.Port != 1)"""u8],
        [.. """Checks.Status matches "^p.*\\w" or Service.Tags is not empty or Node.Meta not contains a"""u8],
    ];

    public override bool Run(byte[] input)
    {
        try
        {
            Filter.Compile(Encoding.UTF8.GetString(input), CatalogJson.HealthSelectors)(Item);
            return true;
        }
        catch (ConsulException)
        {
            return false;
        }
    }
}

/// <summary>Fuzzes HCL, as an agent's configuration and as ACL rules.</summary>
internal sealed class HclTarget() : FuzzTarget("consul HCL")
{
    public override IReadOnlyList<byte[]> Corpus { get; } =
    [
        [.. "key_prefix \"a/\" { policy = \"read\" } # c\nacl = \"write\""u8],
        [.. "dev = true\nports { http = 1 }\nretry_join = [\"[::1]:1\"]\n"u8,
            .. "services = [{ name = \"a\", check { ttl = \"1s\", notes = <<-E\n x\n E\n } }]"u8],
        [.. """{"dev": true, "watches": [{"type": "key", "key": "k", "args": ["a"]}], "node_meta": {"a": "b"}}"""u8],
    ];

    public override bool Run(byte[] input)
    {
        string text = Encoding.UTF8.GetString(input);
        try
        {
            _ = text.Contains("dev", StringComparison.Ordinal)
                ? (object)new AgentSettings(new Fields([Hcl.Parse(text)], isConfiguration: true))
                : new Rights([text], allowsByDefault: false);
            return true;
        }
        catch (Exception e) when (e is ConsulException or FormatException)
        {
            return false;
        }
    }
}
