using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>Reads single query parameters. If a parameter is repeated, its first value is used.</summary>
/// <remarks>Kubernetes: apimachinery/pkg/runtime/conversion.go</remarks>
internal static class QueryReading
{
    /// <summary>The parameter's first value; empty if the parameter is absent.</summary>
    public static string First(this IQueryCollection query, string name) => query[name] is [{ } first, ..] ? first : "";

    /// <summary>True when the parameter is there and its first value is neither "false" nor "0".</summary>
    public static bool Flag(this IQueryCollection query, string name) => query[name] is [var first, ..] && RequestInfo.IsTrue(first ?? "");
}
