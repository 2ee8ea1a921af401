namespace Kapell.Cluster.DataFolder;

/// <summary>One setting of <c>kapell up</c> or <c>join</c>.</summary>
/// <param name="Text">The flag's value. A flag that may be repeated has one line for each time.</param>
/// <param name="From">Where the value came from, for people.</param>
internal sealed record SettingValue(string Name, string Text, string From);
