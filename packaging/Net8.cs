// The APIs of .NET 9 and 10 that the clients use, for their .NET 8 target. Each assembly gets its own internal copy.
global using Lock = object;

namespace System.Runtime.CompilerServices
{
    [AttributeUsage(AttributeTargets.Method)]
    internal sealed class OverloadResolutionPriorityAttribute(int priority) : Attribute
    {
        public int Priority => priority;
    }
}

namespace System
{
    internal static class Net8
    {
        extension(Convert)
        {
            public static string ToHexStringLower(ReadOnlySpan<byte> bytes) => Convert.ToHexString(bytes).ToLowerInvariant();
        }

        public static Range[] Split(this ReadOnlySpan<char> text, char separator)
        {
            Range[] parts = new Range[text.Count(separator) + 1];
            text.Split(parts, separator);
            return parts;
        }
    }
}
