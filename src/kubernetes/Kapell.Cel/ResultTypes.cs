namespace Kapell.Cel;

/// <summary>The result types of functions, as far as cost estimation needs them.</summary>
internal static class ResultTypes
{
    public static CostType Of(string name, CostType? target, CostType[] a)
    {
        switch (name)
        {
            case "_+_" or "_-_" or "_*_" or "_/_" or "_%_":
                return a[0].Kind is ValueKind.Unknown or ValueKind.Duration ? a[1] : a[0];
            case "-_":
                return a[0];
            case "sum" or "min" or "max" or "value":
                return target?.Element ?? CostType.Unknown;
            case "orValue":
                return target?.Element is { Kind: not ValueKind.Unknown } held ? held : a.FirstOrDefault() ?? CostType.Unknown;
            case "or":
                return target ?? CostType.Unknown;
            case "optional.of" or "optional.ofNonZeroValue":
                return CostType.OptionalOf(a.FirstOrDefault() ?? CostType.Unknown);
            case "optional.none" or "validate" or "format.named":
                return CostType.OptionalOf(CostType.Unknown);
            case "size" or "int" or "indexOf" or "lastIndexOf" or "sign" or "asInteger" or "compareTo" or "prefixLength" or "family"
                or "major" or "minor" or "patch":
                return CostType.Int;
            case "getFullYear" or "getMonth" or "getDate" or "getDayOfMonth" or "getDayOfWeek" or "getDayOfYear" or "getHours"
                or "getMinutes" or "getSeconds" or "getMilliseconds":
                return CostType.Int;
            case "uint":
                return new CostType(ValueKind.Uint);
            case "double" or "asApproximateFloat":
                return CostType.Double;
            case "string" or "lowerAscii" or "upperAscii" or "substring" or "trim" or "replace" or "join" or "find" or "format" or "charAt"
                or "reverse" or "strings.quote":
                return CostType.Text;
            case "getScheme" or "getHost" or "getHostname" or "getPort" or "getEscapedPath":
                return CostType.Text;
            case "split" or "findAll":
                return CostType.ListOf(CostType.Text);
            case "getQuery":
                return CostType.MapOf(CostType.ListOf(CostType.Text));
            case "bytes":
                return new CostType(ValueKind.Bytes);
            case "duration":
                return new CostType(ValueKind.Duration);
            case "timestamp":
                return new CostType(ValueKind.Timestamp);
            case "quantity" or "semver" or "ip" or "cidr" or "masked" or "add" or "sub" or "url":
                return CostType.Small;
            case "dyn" or "type":
                return CostType.Unknown;
            default:
                // The remaining functions are predicates: startsWith, isQuantity, containsIP, comparisons.
                return CostType.Truth;
        }
    }
}
