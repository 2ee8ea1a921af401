using System.Net;
using Kapell.Cel.Functions;
using Kapell.Machinery;

namespace Kapell.Cel.Values;

/// <summary>The CEL type names of values, for error messages and <c>type(x)</c>.</summary>
internal static class CelTypes
{
    public static string NameOf(object? value) => value switch
    {
        null => "null_type",
        bool => "bool",
        long => "int",
        ulong => "uint",
        double => "double",
        string => "string",
        byte[] => "bytes",
        TimeSpan => "google.protobuf.Duration",
        DateTimeOffset => "google.protobuf.Timestamp",
        IReadOnlyList<object?> => "list",
        CelMap => "map",
        CelType => "type",
        CelOptional => "optional_type",
        Quantity => "kubernetes.Quantity",
        IPAddress => "net.IP",
        Cidr => "net.CIDR",
        Uri => "kubernetes.URL",
        SemanticVersion => "kubernetes.Semver",
        _ => value.GetType().Name,
    };

    public static readonly IReadOnlyDictionary<string, CelType> Known = new[]
    {
        "null_type", "bool", "int", "uint", "double", "string", "bytes", "google.protobuf.Duration", "google.protobuf.Timestamp", "list",
        "map", "type", "optional_type",
        "kubernetes.Quantity", "net.IP", "net.CIDR", "kubernetes.URL", "kubernetes.Semver",
    }.ToDictionary(n => n, n => new CelType(n), StringComparer.Ordinal);
}
