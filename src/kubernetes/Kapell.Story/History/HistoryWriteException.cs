namespace Kapell.Story.History;

/// <summary>Thrown when history records could not be written to disk and are lost.</summary>
internal sealed class HistoryWriteException(Exception cause) : IOException("records could not be written: " + cause.Message, cause);
