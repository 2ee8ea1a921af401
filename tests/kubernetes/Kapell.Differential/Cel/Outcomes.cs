using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Cel;

/// <summary>What one server says about each expression of a batch.</summary>
internal sealed class Outcomes(int count)
{
    /// <summary>The facts that must agree: refusal, type, value and cost.</summary>
    public string[] Facts { get; } = [.. Enumerable.Repeat("", count)];

    /// <summary>The texts of errors, which may differ.</summary>
    public string?[] Errors { get; } = new string?[count];

    public static JsonArray ArrayOf(IEnumerable<JsonObject> items) => [.. items];

    /// <summary>Returns the message about the field whose path has this end; null if the field is valid.</summary>
    public static string? CauseAt(Answer answer, string field)
    {
        Assert.True(answer.Code is 201 or 422, answer.ToString());
        return answer.Body.Object("details").Items("causes")
            .FirstOrDefault(cause => cause.Text("field").EndsWith(field, StringComparison.Ordinal))?.Text("message");
    }

    public void Refuse(int index, string error) => (Facts[index], Errors[index]) = ("refused", error);

    public string Describe(int index) =>
        $"{Facts[index]} {Errors[index]?.Split('\n')[0].Split(["failed: ", "evaluate: "], StringSplitOptions.None)[^1]}";
}
