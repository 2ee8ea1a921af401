using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Differential.Harness;

/// <summary>An API server's response.</summary>
internal sealed record Answer(int Code, byte[] Bytes, IReadOnlyList<string> Warnings)
{
    /// <summary>The code for a connection that closed without a response, as upstream's does after a panic.</summary>
    public const int Aborted = 599;

    public bool IsSuccess => Code is >= 200 and < 300;

    public string Text => Encoding.UTF8.GetString(Bytes);

    /// <summary>The parsed body. Any other text than a JSON object becomes the field <c>message</c>.</summary>
    public JsonObject Body => field ??= Bytes is [(byte)'{', ..] ? JsonNode.Parse(Bytes)!.AsObject() : new() { ["message"] = Text };

    /// <summary>Returns the body, and fails the test if the request was refused.</summary>
    public JsonObject Expect()
    {
        Assert.True(IsSuccess, ToString());
        return Body;
    }

    public override string ToString() => IsSuccess ? $"{Code}" : $"{Code} {Body.Text("message")}";
}
