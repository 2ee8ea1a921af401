using System.Text;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Bench;

/// <summary>A response of the API server.</summary>
internal sealed record Answer(string Request, int Code, byte[] Body)
{
    /// <summary>The warnings of the response, which kubectl prints as <c>Warning:</c>.</summary>
    public IReadOnlyList<string?> Warnings { get; init; } = [];

    public string Text => Encoding.UTF8.GetString(Body);

    /// <summary>Asserts a 2xx status code and returns the object in the response.</summary>
    public KubeObject Taken()
    {
        Assert.True(Code is >= 200 and < 300, $"{Request}: {Code}: {Text}");
        return new KubeObject(Body);
    }

    /// <summary>The message of a failure Status.</summary>
    public string Message => new KubeObject(Body).Root.Text("message");
}
